// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"

	"github.com/millrace/millrace/connect/internal/table"
	"github.com/millrace/millrace/internal/kafka/connectstatus"
)

// Errors of the methods that change connectors. Any worker of a group accepts changes. If two workers change one
// connector concurrently, the later change wins.
var (
	ErrExists = errors.New("already exists")
	ErrFixed  = errors.New("the worker's connectors are fixed")
)

// change changes a connector: it calls fn with the connector's current definition, or nil, and writes the returned
// entries to the config topic. The string what describes the change in the log.
func (w *Worker) change(ctx context.Context, name, what string, fn func(*definition) ([]table.Entry, error)) error {
	if w.configs == nil {
		return ErrFixed
	}
	return withLock(ctx, w.catalog.changeLock, func() error {
		if err := w.refresh(ctx); err != nil {
			return err
		}
		entries, err := fn(w.catalog.all()[name])
		if err == nil {
			err = w.configs.Write(ctx, entries...)
		}
		if err != nil {
			return err
		}
		w.log.Info("connector changed", "connector", name, "change", what)
		return w.refresh(ctx)
	})
}

// changeExisting is like [Worker.change], but returns [ErrNotFound] if the connector does not exist.
func (w *Worker) changeExisting(ctx context.Context, name, what string, fn func(*definition) ([]table.Entry, error)) error {
	return w.change(ctx, name, what, func(d *definition) ([]table.Entry, error) {
		if d == nil {
			return nil, notFound(name)
		}
		return fn(d)
	})
}

// maxConfigBytes ensures that a config fits in one record.
const maxConfigBytes = 900_000

func (w *Worker) configEntry(name string, config map[string]string) (table.Entry, error) {
	if _, err := w.cfg.Plugins.Build(name, config); err != nil {
		return table.Entry{}, err
	}
	config = maps.Clone(config)
	config["name"] = name
	value := encode(configValue{config})
	if len(value) > maxConfigBytes {
		return table.Entry{}, &ConfigError{name, []Problem{{Err: fmt.Errorf("the config is longer than %d bytes", maxConfigBytes)}}}
	}
	return table.Entry{Key: configKey + name, Value: value}, nil
}

func targetEntry(name string, state State) (table.Entry, error) {
	if state != Running && state != Paused && state != Stopped {
		return table.Entry{}, &ConfigError{name, []Problem{{Err: fmt.Errorf("state %q is not RUNNING, PAUSED or STOPPED", state)}}}
	}
	return table.Entry{Key: targetKey + name, Value: encode(targetValue{state})}, nil
}

// Create adds a connector with the given initial state. It may return [ErrExists] or a [*ConfigError].
func (w *Worker) Create(ctx context.Context, name string, config map[string]string, state State) error {
	return w.change(ctx, name, "created", func(d *definition) ([]table.Entry, error) {
		if d != nil {
			return nil, fmt.Errorf("connector %s %w", name, ErrExists)
		}
		target, err := targetEntry(name, state)
		if err != nil {
			return nil, err
		}
		entry, err := w.configEntry(name, config)
		return []table.Entry{target, entry}, err
	})
}

// Put adds a connector, or replaces its config. Its tasks restart if the config differs.
func (w *Worker) Put(ctx context.Context, name string, config map[string]string) (created bool, err error) {
	err = w.change(ctx, name, "configured", func(d *definition) ([]table.Entry, error) {
		entry, err := w.configEntry(name, config)
		if created = d == nil; created {
			return []table.Entry{{Key: targetKey + name}, entry}, err
		}
		return []table.Entry{entry}, err
	})
	return created, err
}

// Patch changes some options of a connector. A nil value removes the option.
func (w *Worker) Patch(ctx context.Context, name string, patch map[string]*string) error {
	return w.changeExisting(ctx, name, "configured", func(d *definition) ([]table.Entry, error) {
		config := map[string]string{}
		maps.Copy(config, d.config)
		for key, text := range patch {
			if delete(config, key); text != nil {
				config[key] = *text
			}
		}
		entry, err := w.configEntry(name, config)
		return []table.Entry{entry}, err
	})
}

// SetState runs, pauses or stops a connector. Its tasks reach the new state within a second.
func (w *Worker) SetState(ctx context.Context, name string, state State) error {
	return w.changeExisting(ctx, name, string(state), func(*definition) ([]table.Entry, error) {
		entry, err := targetEntry(name, state)
		return []table.Entry{entry}, err
	})
}

// Restart restarts tasks of a connector, on whichever worker they run. A failed task skips its backoff. A source that
// had read all its input resumes from its committed positions.
func (w *Worker) Restart(ctx context.Context, name string, tasks ...int) error {
	return w.changeExisting(ctx, name, "restarted", func(d *definition) (entries []table.Entry, _ error) {
		for _, task := range tasks {
			if task < 0 || task >= d.tasks {
				return nil, fmt.Errorf("task %s-%d %w", name, task, ErrNotFound)
			}
			entries = append(entries, table.Entry{Key: restartKeyOf(name, task), Value: encode(rand.Text())})
		}
		return entries, nil
	})
}

// Delete removes a connector. Its offsets stay, and a new connector with the same name resumes from them.
func (w *Worker) Delete(ctx context.Context, name string) error {
	var statuses []table.Entry
	err := w.changeExisting(ctx, name, "deleted", func(d *definition) ([]table.Entry, error) {
		entries := []table.Entry{{Key: configKey + name}, {Key: targetKey + name}}
		for task := range d.restarts {
			entries = append(entries, table.Entry{Key: restartKeyOf(name, task)})
		}
		for task := range d.tasks {
			statuses = append(statuses, table.Entry{Key: connectstatus.Key(name, task)})
		}
		return entries, nil
	})
	if err != nil {
		return err
	}
	return errors.Join(w.statuses.Write(ctx, statuses...), w.ResetTopics(ctx, name))
}
