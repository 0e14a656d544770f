// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor/observe"
)

// OnStoreChange is the reaction to a store whose kind, encodings or fields differ from those it was written with.
type OnStoreChange int

// The reactions to a changed store.
const (
	// RefuseStore ends the application with a [*StoreChangedError] before it reads or writes the store.
	RefuseStore OnStoreChange = iota
	// RebuildStore reads the changelog as if it had been written in the new format. Use it when an encoding has only
	// been renamed, or to drop fields.
	RebuildStore
)

// StoreChangedError is declared in package observe, where programs can look it up.
type StoreChangedError = observe.StoreChangedError

// A formatChecker stops a program from opening stores that were written in another format. A format is the kind of a
// store with its encodings. It is recorded on disk, and committed with the offsets.
type formatChecker struct {
	*env
	allOnce sync.Once // for checkAllTasks
	allErr  error
}

// checkHeader implements taskstore.Env.CheckFormat. It accepts any format if the data on disk belongs to another
// changelog, because the store is then rebuilt anyway.
func (fc *formatChecker) checkHeader(id assign.TaskID, store string, have, want statestore.Header) error {
	same := have.Cluster == want.Cluster && have.ChangelogID == want.ChangelogID && have.Changelog == want.Changelog
	was, is := storeformat.Of(have.Kind, have.Serdes), storeformat.Of(want.Kind, want.Serdes)
	if fc.cfg.OnStoreChange == RebuildStore || !same || storeformat.Follows(was, is) {
		return nil
	}
	return &StoreChangedError{
		App: fc.plan.App, Store: store, Changelog: want.Changelog, Task: id, Was: was, Is: is, Newer: storeformat.Upgrades(was) > storeformat.Upgrades(is),
	}
}

// checkFormat compares a store with a format that was committed for it. If a later version of the program has upgraded
// the rows, even RebuildStore does not accept them, because their bytes are known to differ.
func (fc *formatChecker) checkFormat(id assign.TaskID, store statestore.Core, was task.Form) error {
	is := storeformat.Of(store.Kind(), store.Serdes())
	later := was.Upgrades > task.FormOf(store).Upgrades
	if fc.cfg.OnStoreChange == RebuildStore && storeformat.HasSlices(is) && was.Upgrades > 0 {
		later = true // the rows may be slices with another advance, which would count for the wrong windows
	}
	if fc.cfg.OnStoreChange == RebuildStore && !later {
		return nil
	}
	if _, ok := storeformat.Find(was.Hash, is); ok {
		return nil
	}
	return &StoreChangedError{App: fc.plan.App, Store: store.Name(), Changelog: fc.plan.Changelog(store.Name()), Task: id, Is: is, Newer: later}
}

// checkTask compares the stores of a task with their committed formats. It returns the stores whose format changes
// compatibly.
func (fc *formatChecker) checkTask(t *assignedTask, logs map[kafkaio.Partition]kafkaio.Range) (changed []statestore.Core, err error) {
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
	if slices.ContainsFunc(changed, func(s statestore.Core) bool { return task.FormOf(s).Upgrades > 0 }) {
		fc.allOnce.Do(func() { fc.allErr = fc.checkAllTasks() })
		err = fc.allErr
	}
	return changed, err
}

// committedFormats returns the formats that the task's committed offsets record for a store. The offsets record none if
// the store's inputs have changed or the offsets were reset. The format then comes from the changelog's last commit.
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

// checkRestored rejects restored rows that a later version of the program has upgraded. checkTask misses such an
// upgrade if that version fed the store from other topics, because this task's offsets then do not record it.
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

// checkAllTimeout bounds the wait for committed offsets, which open transactions of other instances can block.
const checkAllTimeout = 5 * time.Second

// checkAllTasks checks the stores of all tasks before any store is upgraded. Otherwise one store could be upgraded, and
// another could then reject the new version. Neither version of the program could run after that.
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
		fc.log.Warn("the formats of other tasks' stores could not be read before an upgrade: each task checks its own", "err", err)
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
