// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/processor/observe"
	"github.com/millrace/millrace/state"
)

// OnStoreChange says what happens at a store whose kind, encodings or fields are not those that
// it was written with.
type OnStoreChange int

// What happens at a store that has changed.
const (
	// RefuseStore ends the application with a [*StoreChangedError] before it reads or
	// writes any of it.
	RefuseStore OnStoreChange = iota
	// RebuildStore reads the changelog as if it had been written in the new form: for
	// encodings that have changed in name only, and to give up fields.
	RebuildStore
)

// StoreChangedError is declared in package observe, where programs can look it up.
type StoreChangedError = observe.StoreChangedError

// A formatChecker stops a program from opening stores that were written with other kinds or encodings.
type formatChecker struct {
	*env
	allOnce sync.Once // for checkAllTasks
	allErr  error
}

// checkHeader compares a base with the store that is to be opened on it, both of the
// same changelog. Nil: it may be used, or other differences have it rebuilt.
func (fc *formatChecker) checkHeader(id assign.TaskID, store string, have, want state.Header) error {
	same := have.Cluster == want.Cluster && have.ChangelogID == want.ChangelogID && have.Changelog == want.Changelog
	was, is := storeformat.Of(have.Kind, have.Serdes), storeformat.Of(want.Kind, want.Serdes)
	if fc.cfg.OnStoreChange == RebuildStore || !same || storeformat.Follows(was, is) {
		return nil
	}
	return &StoreChangedError{
		App: fc.plan.App, Store: store, Changelog: want.Changelog, Task: id, Was: was, Is: is, later: storeformat.Upgrades(was) > storeformat.Upgrades(is),
	}
}

// checkFormat compares a store with a form that was committed for it. RebuildStore does not undo an upgrade: the bytes
// are known to differ.
func (fc *formatChecker) checkFormat(id assign.TaskID, store state.Core, was task.Form) error {
	is := storeformat.Of(store.Kind(), store.Serdes())
	later := was.Upgrades > task.FormOf(store).Upgrades
	if fc.cfg.OnStoreChange == RebuildStore && !later {
		return nil
	}
	if _, ok := storeformat.Find(was.Hash, is); ok {
		return nil
	}
	return &StoreChangedError{App: fc.plan.App, Store: store.Name(), Changelog: fc.plan.Changelog(store.Name()), Task: id, Is: is, later: later}
}

// checkTask compares the stores of a task with what was committed of them. It returns those that go on in another form.
func (fc *formatChecker) checkTask(t *assignedTask, logs map[kafkaio.Partition]kafkaio.Range) (changed []state.Core, err error) {
	for _, st := range t.stores.All {
		formats, err := fc.committedFormats(t, st, logs)
		if err != nil {
			return nil, err
		}
		is := task.FormOf(st.Core)
		unrecorded := len(formats) == 0 && is.Upgrades > 0
		delete(formats, is)
		for was := range formats {
			if err := fc.checkFormat(t.id, st.Core, was); err != nil {
				return nil, err
			}
			if err := fc.checkKeyZones(t, st, was, logs[st.Partition()]); err != nil {
				return nil, err
			}
		}
		if len(formats) > 0 || unrecorded {
			changed = append(changed, st.Core)
		}
	}
	if slices.ContainsFunc(changed, func(s state.Core) bool { return task.FormOf(s).Upgrades > 0 }) {
		fc.allOnce.Do(func() { fc.allErr = fc.checkAllTasks() })
		err = fc.allErr
	}
	return changed, err
}

// committedFormats returns the forms that the offsets of a task's inputs name for a store. If they name none, because
// the store has other inputs now or the offsets were reset, the last commit in the changelog tells.
func (fc *formatChecker) committedFormats(t *assignedTask, st *taskstore.Store, logs map[kafkaio.Partition]kafkaio.Range) (map[task.Form]bool, error) {
	formats := map[task.Form]bool{}
	for _, at := range t.origins {
		if f, ok := task.CommittedForm(at.Metadata, st.Name()); ok {
			formats[f] = true
		}
	}
	log := st.Partition()
	if len(formats) > 0 || st.Header.Position >= logs[log].End {
		return formats, nil
	}
	record, err := kafkaio.Last(t.ctx, fc.cluster, log, st.Header.ChangelogID, logs[log])
	if record == nil {
		return formats, err
	}
	var last taskstore.LastCommit
	last.Note(record.Headers)
	if f, ok := last.Format(st.Name()); ok {
		formats[f] = true
	}
	return formats, nil
}

// checkRestored refuses rows that a later version has upgraded while it fed the store from other inputs: the offsets
// of this task do not tell of that.
func (fc *formatChecker) checkRestored(t *assignedTask, st *taskstore.Store, recs []plan.Raw) error {
	var last taskstore.LastCommit
	for i := len(recs) - 1; i >= 0 && !last.Complete; i-- {
		last.Note(recs[i].Headers)
	}
	if was, _ := last.Format(st.Name()); was.Upgrades > task.FormOf(st.Core).Upgrades {
		return fc.checkFormat(t.id, st.Core, was)
	}
	return nil
}

// checkAllTimeout bounds the wait for offsets that the transactions of other instances hold.
const checkAllTimeout = 5 * time.Second

// checkAllTasks checks the stores of all tasks before the first one is upgraded. Otherwise one store could refuse the
// new version after another one has shut out the old.
func (fc *formatChecker) checkAllTasks() error {
	topics := fc.topics.Load()
	var parts []kafkaio.Partition
	for topic := range topics.Subs {
		parts = append(parts, kafkaio.Partitions(topic, topics.Topics[topic].Partitions)...)
	}
	ctx, cancel := context.WithTimeout(fc.hard, checkAllTimeout)
	defer cancel()
	committed, err := fc.cluster.Committed(ctx, parts)
	if err != nil {
		fc.log.Warn("the forms of other tasks' stores are not known before an upgrade: each task checks its own", "err", err)
		return nil
	}
	checked := map[string]task.Form{}
	for p, at := range committed {
		sub := topics.Subs[p.Topic]
		for _, def := range sub.Stores {
			if was, ok := task.CommittedForm(at.Metadata, def.Name); ok && checked[def.Name] != was {
				checked[def.Name] = was
				if err := fc.checkFormat(assign.TaskID{Sub: sub.Name, Partition: p.Num}, def.Empty(), was); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
