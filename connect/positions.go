// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// positionPrefix begins the keys of a source's positions, which are ["name",{part}] as in Kafka Connect.
func positionPrefix(connector string) string { return "[" + string(encode(connector)) + "," }

// division is what the offsets topic says, under "tasks-<name>", of the tasks among which a source's parts are divided.
//
// A task's transactional id keeps two runs of that task apart. If the number of tasks changes, parts move between ids,
// so task 0 shuts all old tasks out before any new one reads its positions (as in KIP-618):
//
//  1. It commits {Tasks: 0, Fence: old}.
//  2. It fences the ids of the old tasks.
//  3. It commits {Tasks: new}.
//
// Each task takes its id first and reads the division afterwards. An old task has therefore either been fenced in step 2,
// or reads a number that is not its own.
type division struct {
	Tasks int `json:"tasks"`
	Fence int `json:"fence,omitempty"`
}

func divisionKey(connector string) string { return "tasks-" + connector }

// ids returns how many transactional ids may be in use. A source without a division has one task.
func (d division) ids() int { return max(d.Tasks, d.Fence, 1) }

// A positionWriter commits the records of a source's task together with its positions.
type positionWriter struct {
	w         *Worker
	connector string
	task      int
	lane      kafkaio.Producer
	txn       kafkaio.TransactionalProducer // lane, or nil under at-least-once
	offsets   *kafkaio.Dest
}

func (w *Worker) positionWriter(connector string, task int) *positionWriter {
	p := &positionWriter{w: w, connector: connector, task: task, offsets: kafkaio.NewDest(w.offsets.Topic, 0)}
	if w.cfg.AtLeastOnce {
		p.lane = w.cluster.Producer()
	} else {
		p.txn = w.cluster.TransactionalProducer(w.cfg.Group + "-" + connector + "-" + strconv.Itoa(task))
		p.lane = p.txn
	}
	return p
}

// begin aborts what an earlier run of the task has left open. That run can't commit afterwards.
func (p *positionWriter) begin(ctx context.Context) error {
	if p.txn == nil {
		return nil
	}
	return p.txn.Begin(ctx)
}

// fence shuts out the tasks of a source from an index up to another.
func (w *Worker) fence(ctx context.Context, connector string, from, to int) error {
	for task := from; task < to; task++ {
		p := w.positionWriter(connector, task)
		err := p.begin(ctx)
		p.lane.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// abort ends the open transaction, which would hold readers up until it times out. If the task has failed by being
// fenced, the id is another run's.
func (p *positionWriter) abort(ctx context.Context, failed error) {
	p.lane.Close()
	if !kafkaio.ProducerFenced(failed) {
		ctx, cancel := context.WithTimeout(ctx, farewell)
		defer cancel()
		_ = p.w.fence(ctx, p.connector, p.task, p.task+1) // the next run does it too
	}
}

// takeOver makes this run the only one that can commit the task's parts, and returns the source's positions.
func (p *positionWriter) takeOver(ctx context.Context, def *definition) (map[Part][]byte, error) {
	for {
		if err := p.begin(ctx); err != nil {
			return nil, err
		}
		// A worker whose configs lag must not run a source whose offsets an operator is changing.
		if err := p.w.refresh(ctx); err != nil {
			return nil, err
		}
		if !p.w.catalog.all()[def.name].continues(def, p.task) {
			return nil, errOutdated
		}
		positions, divided, err := p.w.positions(ctx, p.connector)
		switch {
		case err != nil || divided.Tasks == def.tasks:
			return positions, err
		case p.task == 0:
			err = p.redivide(ctx, divided, def.tasks)
		default:
			// Task 0 may fence this id meanwhile, so the next attempt takes it anew.
			return nil, errUndivided
		}
		if err != nil {
			return nil, err
		}
	}
}

// These end an attempt that is made again without counting as a failure.
var (
	errOutdated  = errors.New("the connector's config has changed")
	errUndivided = errors.New("task 0 has not yet redistributed the source's parts")
)

func (p *positionWriter) redivide(ctx context.Context, old division, tasks int) error {
	write := func(d division) error {
		return p.commitEntries(ctx, map[string][]byte{divisionKey(p.connector): encode(d)})
	}
	if err := write(division{Fence: old.ids()}); err != nil {
		return err
	}
	if err := p.w.fence(ctx, p.connector, 1, old.ids()); err != nil {
		return err
	}
	return write(division{Tasks: tasks})
}

// positions returns all that was committed for a source before the call.
func (w *Worker) positions(ctx context.Context, connector string) (map[Part][]byte, division, error) {
	divided := division{Tasks: 1}
	prefix, key := positionPrefix(connector), divisionKey(connector)
	values, err := w.offsets.Read(ctx, prefix, key)
	positions := map[Part][]byte{}
	for key, value := range values {
		if part, ok := strings.CutPrefix(key, prefix); ok {
			positions[Part(strings.TrimSuffix(part, "]"))] = value
		}
	}
	if text := values[key]; err == nil && text != nil {
		err = json.Unmarshal(text, &divided)
	}
	return positions, divided, err
}

// commit makes all that the lane has durable, with positions.
func (p *positionWriter) commit(ctx context.Context, positions map[Part][]byte) error {
	entries, prefix := make(map[string][]byte, len(positions)), positionPrefix(p.connector)
	for part, value := range positions {
		entries[prefix+string(part)+"]"] = value
	}
	return p.commitEntries(ctx, entries)
}

func (p *positionWriter) commitEntries(ctx context.Context, entries map[string][]byte) error {
	if p.txn == nil { // a position must not overtake its records
		if err := kafkaio.Acknowledged(ctx, p.lane); err != nil {
			return err
		}
	}
	now := time.Now().UnixMilli()
	for key, value := range entries {
		if err := p.lane.Append(p.offsets, []byte(key), value, now, nil); err != nil {
			return err
		}
	}
	if p.txn != nil {
		p.txn.Cut()
	}
	if err := kafkaio.Acknowledged(ctx, p.lane); err != nil || p.txn == nil {
		return err
	}
	return p.txn.Commit(ctx, nil, nil)
}
