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

// changedStore compares a base with the store that is to be opened on it, both of the
// same changelog. Nil: it may be used, or other differences have it rebuilt.
func (a *App) changedStore(id assign.TaskID, store string, have, want state.Header) error {
	same := have.Cluster == want.Cluster && have.ChangelogID == want.ChangelogID && have.Changelog == want.Changelog
	was, is := storeformat.Of(have.Kind, have.Serdes), storeformat.Of(want.Kind, want.Serdes)
	if a.cfg.OnStoreChange == RebuildStore || !same || storeformat.Follows(was, is) {
		return nil
	}
	return &StoreChangedError{
		App: a.plan.App, Store: store, Changelog: want.Changelog, Task: id, Was: was, Is: is, Newer: storeformat.Upgrades(was) > storeformat.Upgrades(is),
	}
}

// checkForm compares a store with a form that was committed for it. RebuildStore does not undo an upgrade: the bytes
// are known to differ.
func (a *App) checkForm(id assign.TaskID, store state.Core, was task.Form) error {
	is := storeformat.Of(store.Kind(), store.Serdes())
	later := was.Upgrades > task.FormOf(store).Upgrades
	if a.cfg.OnStoreChange == RebuildStore && !later {
		return nil
	}
	if _, ok := storeformat.Find(was.Hash, is); ok {
		return nil
	}
	return &StoreChangedError{App: a.plan.App, Store: store.Name(), Changelog: a.plan.Changelog(store.Name()), Task: id, Is: is, Newer: later}
}

// checkForms compares the stores of a task with what was committed of them. It returns those that go on in another form.
func (a *App) checkForms(s *slot, logs map[kafkaio.Partition]kafkaio.Range) (changed []state.Core, err error) {
	for _, o := range s.stores.All {
		forms, err := a.committedForms(s, o, logs)
		if err != nil {
			return nil, err
		}
		is := task.FormOf(o.Core)
		unnoted := len(forms) == 0 && is.Upgrades > 0
		delete(forms, is)
		for was := range forms {
			if err := a.checkForm(s.id, o.Core, was); err != nil {
				return nil, err
			}
			if err := a.checkKeyZones(s, o, was, logs[o.Partition()]); err != nil {
				return nil, err
			}
		}
		if len(forms) > 0 || unnoted {
			changed = append(changed, o.Core)
		}
	}
	if slices.ContainsFunc(changed, func(s state.Core) bool { return task.FormOf(s).Upgrades > 0 }) {
		a.allForms.once.Do(func() { a.allForms.err = a.checkAllForms() })
		err = a.allForms.err
	}
	return changed, err
}

// committedForms returns the forms that the offsets of a task's inputs name for a store. If they name none, because
// the store has other inputs now or the offsets were reset, the last commit in the changelog tells.
func (a *App) committedForms(s *slot, o *taskstore.Store, logs map[kafkaio.Partition]kafkaio.Range) (map[task.Form]bool, error) {
	forms := map[task.Form]bool{}
	for _, at := range s.origins {
		if f, ok := task.CommittedForm(at.Metadata, o.Name()); ok {
			forms[f] = true
		}
	}
	log := o.Partition()
	if len(forms) > 0 || o.Header.Position >= logs[log].End {
		return forms, nil
	}
	record, err := kafkaio.Last(s.ctx, a.cluster, log, o.Header.ChangelogID, logs[log])
	if record == nil {
		return forms, err
	}
	var last taskstore.LastCommit
	last.Note(record.Headers)
	if f, ok := last.Format(o.Name()); ok {
		forms[f] = true
	}
	return forms, nil
}

// checkRestored refuses rows that a later version has upgraded while it fed the store from other inputs: the offsets
// of this task do not tell of that.
func (a *App) checkRestored(s *slot, o *taskstore.Store, recs []plan.Raw) error {
	var last taskstore.LastCommit
	for i := len(recs) - 1; i >= 0 && !last.Complete; i-- {
		last.Note(recs[i].Headers)
	}
	if was, _ := last.Format(o.Name()); was.Upgrades > task.FormOf(o.Core).Upgrades {
		return a.checkForm(s.id, o.Core, was)
	}
	return nil
}

// A formsCheck is the one call of checkAllForms.
type formsCheck struct {
	once sync.Once
	err  error
}

// allFormsTimeout bounds the wait for offsets that the transactions of other instances hold.
const allFormsTimeout = 5 * time.Second

// checkAllForms checks the stores of all tasks before the first one is upgraded. Otherwise one store could refuse the
// new version after another one has shut out the old.
func (a *App) checkAllForms() error {
	topics := a.topics.Load()
	var parts []kafkaio.Partition
	for topic := range topics.Subs {
		parts = append(parts, kafkaio.Partitions(topic, topics.Topics[topic].Partitions)...)
	}
	ctx, cancel := context.WithTimeout(a.hard, allFormsTimeout)
	defer cancel()
	committed, err := a.cluster.Committed(ctx, parts)
	if err != nil {
		a.log.Warn("the forms of other tasks' stores are not known before an upgrade: each task checks its own", "err", err)
		return nil
	}
	checked := map[string]task.Form{}
	for p, at := range committed {
		sub := topics.Subs[p.Topic]
		for _, def := range sub.Stores {
			if was, ok := task.CommittedForm(at.Metadata, def.Name); ok && checked[def.Name] != was {
				checked[def.Name] = was
				if err := a.checkForm(assign.TaskID{Sub: sub.Name, Partition: p.Num}, def.Empty(), was); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// commitForms commits the new forms of stores before the task writes to them, and whether or not records come. After
// any crash an older program then finds that it can't read the changelogs.
func (a *App) commitForms(s *slot, changed []state.Core) error {
	if len(changed) == 0 {
		return nil
	}
	offsets := map[kafkaio.Partition]kafkaio.Position{}
	for topic, at := range s.origins {
		offsets[kafkaio.Partition{Topic: topic, Num: s.id.Partition}] = kafkaio.Position{Offset: at.Offset, Epoch: at.Epoch, Metadata: task.WithForms(at.Metadata, changed)}
	}
	if err := a.member.Commit(s.ctx, offsets); err != nil {
		return fmt.Errorf("commit the forms of stores: %w", err)
	}
	for _, store := range changed {
		a.log.Info("a store goes on in a new form", "task", s.id, "store", store.Name(), "encodings", store.Serdes())
	}
	return nil
}
