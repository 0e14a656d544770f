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

// Key prefixes of the config topic. The connector's name follows. docs/reference/connect.md describes the values.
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

// A definition is an immutable snapshot of a connector's config and target state.
type definition struct {
	name    string
	config  map[string]string
	plugins Plugins
	plugin  Plugin // zero if the worker lacks the plugin
	tasks   int
	err     error // the error from building the config; if set, a single task runs and fails with this error

	target   State
	restarts map[int]string // by task: a token that changes with each restart request
}

func define(plugins Plugins, name string, config map[string]string) *definition {
	d := &definition{name: name, config: config, plugins: plugins, tasks: 1, target: Running}
	d.plugin, _ = plugins.Of(config) // build reports the same error
	var c *Connector
	if c, d.err = d.build(); d.err == nil {
		d.tasks = c.Tasks
	}
	return d
}

// build builds the connector with the current values of its secrets.
func (d *definition) build() (*Connector, error) { return d.plugins.Build(d.name, d.config) }

// runs reports whether the connector has a task with this index and the connector's target state is Running.
func (d *definition) runs(task int) bool { return d != nil && d.target == Running && task < d.tasks }

// continues reports whether a task that was started from the definition old can keep running under d.
func (d *definition) continues(old *definition, task int) bool {
	return d.runs(task) && (d == old || d.tasks == old.tasks && d.restarts[task] == old.restarts[task] && maps.Equal(d.config, old.config))
}

// A catalog holds a worker's connector definitions by name. [Worker.refresh] replaces the whole map.
type catalog struct {
	current     atomic.Pointer[map[string]*definition]
	refreshLock chan struct{} // held during a refresh, so that an older read cannot overwrite a newer one
	changeLock  chan struct{} // held while this worker changes a connector
}

func (c *catalog) open(fixed []*definition) {
	c.refreshLock, c.changeLock = make(chan struct{}, 1), make(chan struct{}, 1)
	all := map[string]*definition{}
	for _, d := range fixed {
		all[d.name] = d
	}
	c.current.Store(&all)
}

func (c *catalog) all() map[string]*definition { return *c.current.Load() }

// withLock calls fn while holding a lock, which is a channel of capacity 1. It stops waiting when ctx ends.
func withLock(ctx context.Context, lock chan struct{}, fn func() error) error {
	select {
	case lock <- struct{}{}:
		defer func() { <-lock }()
		return fn()
	case <-ctx.Done():
		return fmt.Errorf("wait for the cluster: %w", context.Cause(ctx))
	}
}

// refresh reads the config topic to its end, and updates the catalog.
func (w *Worker) refresh(ctx context.Context) error {
	if w.configs == nil {
		return nil
	}
	return withLock(ctx, w.catalog.refreshLock, func() error {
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

// definitions decodes the values of the config topic. It rebuilds only configs that changed or had failed to build.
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
		_ = json.Unmarshal(values[targetKey+name], &target) // no target state means Running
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

// configInterval is how often a worker polls for config changes made by other workers.
const configInterval = time.Second

func (w *Worker) followConfigs(ctx context.Context) {
	var logged string
	for w.configs != nil && backoff.Sleep(ctx, configInterval) == nil {
		if err := w.refresh(ctx); err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			w.log.Warn("cannot refresh the connector configs; the worker keeps its current ones", "err", err)
		}
	}
}

// refreshWithTimeout is refresh with a time limit, so that it cannot stall a rebalance. It ignores errors, because
// followConfigs logs them.
func (w *Worker) refreshWithTimeout(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, configInterval)
	defer cancel()
	_ = w.refresh(ctx)
}
