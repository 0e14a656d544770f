// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// The keys of the config topic, each before a connector's name. docs/reference/connect.md has their values.
const (
	configKey  = "connector-"
	targetKey  = "target-state-"
	restartKey = "restart-task-"
)

type configValue struct {
	Properties map[string]string `json:"properties"`
}

type targetValue struct {
	State State `json:"state"`
}

func restartKeyOf(name string, task int) string { return restartKey + name + "-" + strconv.Itoa(task) }

// A definition is a connector as the worker has last read it. It does not change.
type definition struct {
	name    string
	config  map[string]string
	plugins Plugins
	plugin  Plugin // zero if the worker lacks it
	tasks   int
	err     error // of build; the one task then fails with it

	target   State
	restarts map[int]string // changes with each request to restart a task
}

func define(plugins Plugins, name string, config map[string]string) *definition {
	d := &definition{name: name, config: config, plugins: plugins, tasks: 1, target: Running}
	d.plugin, _ = plugins.Of(config) // err has it
	var c *Connector
	if c, d.err = d.build(); d.err == nil {
		d.tasks = c.Tasks
	}
	return d
}

// build returns the connector with the secrets of the moment.
func (d *definition) build() (*Connector, error) { return d.plugins.Build(d.name, d.config) }

// runs reports whether the connector has a task of an index, and wants it to run.
func (d *definition) runs(task int) bool { return d != nil && d.target == Running && task < d.tasks }

// continues reports whether a task that was started for old can go on.
func (d *definition) continues(old *definition, task int) bool {
	return d.runs(task) && (d == old || d.tasks == old.tasks && d.restarts[task] == old.restarts[task] && maps.Equal(d.config, old.config))
}

// catalog has the definitions by name. A refresh replaces the whole map.
type catalog struct {
	current atomic.Pointer[map[string]*definition]
	turn    chan struct{} // capacity 1: holds one during a refresh, so that an older reading can't replace a newer
	changes chan struct{} // capacity 1: holds one during a change through this worker
}

func (c *catalog) open(fixed []*definition) {
	c.turn, c.changes = make(chan struct{}, 1), make(chan struct{}, 1)
	all := map[string]*definition{}
	for _, d := range fixed {
		all[d.name] = d
	}
	c.current.Store(&all)
}

func (c *catalog) all() map[string]*definition { return *c.current.Load() }

// inTurn calls fn while it holds the one place of a channel.
func inTurn(ctx context.Context, turn chan struct{}, fn func() error) error {
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
		return fn()
	case <-ctx.Done():
		return fmt.Errorf("wait for the cluster: %w", context.Cause(ctx))
	}
}

// refresh reads the config topic to its end.
func (w *Worker) refresh(ctx context.Context) error {
	if w.configs == nil {
		return nil
	}
	return inTurn(ctx, w.catalog.turn, func() error {
		values, err := w.configs.Read(ctx, "")
		if err != nil {
			return err
		}
		all := definitions(values, w.catalog.all(), w.cfg.Plugins)
		w.catalog.current.Store(&all)
		signal(w.changed)
		return nil
	})
}

// definitions reads the values of the config topic. It builds only the configs that have changed or had failed.
func definitions(values map[string][]byte, before map[string]*definition, plugins Plugins) map[string]*definition {
	all := map[string]*definition{}
	for key, value := range values {
		var config configValue
		name, ok := strings.CutPrefix(key, configKey)
		if !ok || json.Unmarshal(value, &config) != nil {
			continue
		}
		d := before[name]
		if d == nil || d.err != nil || !maps.Equal(d.config, config.Properties) {
			d = define(plugins, name, config.Properties)
		} else {
			d = new(*d)
		}
		var target targetValue
		_ = json.Unmarshal(values[targetKey+name], &target) // without one it runs
		d.target, d.restarts = cmp.Or(target.State, Running), map[int]string{}
		for task := range d.tasks {
			if request := values[restartKeyOf(name, task)]; request != nil {
				d.restarts[task] = string(request)
			}
		}
		all[name] = d
	}
	return all
}

// configInterval is how often a worker looks for the changes that others have made.
const configInterval = time.Second

func (w *Worker) followConfigs(ctx context.Context) {
	var told string
	for w.configs != nil && backoff.Sleep(ctx, configInterval) == nil {
		if err := w.refresh(ctx); err != nil && ctx.Err() == nil && err.Error() != told {
			told = err.Error()
			w.log.Warn("cannot refresh the connector configs; the worker keeps its current ones", "err", err)
		}
	}
}

// refreshInTime is a refresh that must not hold up a round of the group. followConfigs logs failures.
func (w *Worker) refreshInTime(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, configInterval)
	defer cancel()
	_ = w.refresh(ctx)
}
