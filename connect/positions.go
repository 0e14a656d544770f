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

// positionPrefix returns the key prefix of a source's positions in the offsets topic. As in Kafka Connect, a key has
// the form ["name",{part}], with the connector's name and the [Part].
func positionPrefix(connector string) string { return "[" + string(encode(connector)) + "," }

// A division records how many tasks share a source's parts. It is stored in the offsets topic under "tasks-<name>".
//
// A task's transactional id fences earlier runs of the same task. But if the number of tasks changes, parts move from
// one task to another. Task 0 therefore fences all old tasks before any new task reads its positions (as in KIP-618):
//
//  1. Task 0 commits the division {Tasks: 0, Fence: old count}.
//  2. It fences the ids of the old tasks.
//  3. It commits the division {Tasks: new count}.
//
// Each task initializes its transactional id first and reads the division afterwards. An old task has therefore either
// been fenced in step 2, or reads a task count that differs from its own.
type division struct {
	Tasks int `json:"tasks"`
	Fence int `json:"fence,omitempty"`
}

func divisionKey(connector string) string { return "tasks-" + connector }

// ids returns how many transactional ids may be in use. A source without a division has one task.
func (d division) ids() int { return max(d.Tasks, d.Fence, 1) }

// A positionWriter commits the records of a source task together with its positions.
type positionWriter struct {
	w         *Worker
	connector string
	task      int
	producer  kafkaio.Producer
	txn       kafkaio.TransactionalProducer // same as producer, or nil under at-least-once
	offsets   *kafkaio.Dest
}

func (w *Worker) positionWriter(connector string, task int) *positionWriter {
	p := &positionWriter{w: w, connector: connector, task: task, offsets: kafkaio.NewDest(w.offsets.Topic, 0)}
	if w.cfg.AtLeastOnce {
		p.producer = w.cluster.Producer()
	} else {
		p.txn = w.cluster.TransactionalProducer(w.cfg.Group + "-" + connector + "-" + strconv.Itoa(task))
		p.producer = p.txn
	}
	return p
}

// begin fences earlier runs of the task and aborts any transaction that they left open.
func (p *positionWriter) begin(ctx context.Context) error {
	if p.txn == nil {
		return nil
	}
	return p.txn.Begin(ctx)
}

// fence fences the source's tasks whose indexes are in [from, to).
func (w *Worker) fence(ctx context.Context, connector string, from, to int) error {
	for task := from; task < to; task++ {
		p := w.positionWriter(connector, task)
		err := p.begin(ctx)
		p.producer.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// abort aborts the open transaction, which would otherwise block consumers until it times out. If the given error shows
// that the task was fenced, abort only closes the producer, because another run owns the transactional id.
func (p *positionWriter) abort(ctx context.Context, failed error) {
	p.producer.Close()
	if !kafkaio.ProducerFenced(failed) {
		ctx, cancel := context.WithTimeout(ctx, shutdownTimeout)
		defer cancel()
		_ = p.w.fence(ctx, p.connector, p.task, p.task+1) // if this fails, the next run fences again
	}
}

// takeOver makes this run of the task the only one that can commit positions for the task's parts. It returns the
// source's positions.
func (p *positionWriter) takeOver(ctx context.Context, def *definition) (map[Part][]byte, error) {
	for {
		if err := p.begin(ctx); err != nil {
			return nil, err
		}
		// Refresh the configs first: a user may have stopped the source in order to change its offsets.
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
			// Start a new attempt instead of waiting here, because task 0 may fence this task's id in the meantime.
			return nil, errUndivided
		}
		if err != nil {
			return nil, err
		}
	}
}

// These errors cause a retry that does not count as a failure.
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

// positions returns a source's positions and division, including everything committed before the call.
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

// commit makes the producer's records durable, together with the positions.
func (p *positionWriter) commit(ctx context.Context, positions map[Part][]byte) error {
	entries, prefix := make(map[string][]byte, len(positions)), positionPrefix(p.connector)
	for part, value := range positions {
		entries[prefix+string(part)+"]"] = value
	}
	return p.commitEntries(ctx, entries)
}

func (p *positionWriter) commitEntries(ctx context.Context, entries map[string][]byte) error {
	if p.txn == nil { // a position must not become durable before its records
		if err := kafkaio.Acknowledged(ctx, p.producer); err != nil {
			return err
		}
	}
	now := time.Now().UnixMilli()
	for key, value := range entries {
		if err := p.producer.Append(p.offsets, []byte(key), value, now, nil); err != nil {
			return err
		}
	}
	if p.txn != nil {
		p.txn.Cut()
	}
	if err := kafkaio.Acknowledged(ctx, p.producer); err != nil || p.txn == nil {
		return err
	}
	return p.txn.Commit(ctx, nil, nil)
}
