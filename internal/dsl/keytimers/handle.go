// SPDX-License-Identifier: Apache-2.0

package keytimers

import (
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/internal/plan"
)

// A handle is the [plan.Timers] of one clock: it acts on the timers of the operator's current key.
type handle struct {
	*store
	op    *Operator
	clock Clock
	id    []byte // reused
}

// droppedAtEnd is the drop reason of a timer that a timer's function sets while a run finishes.
const droppedAtEnd = "timer set by a timer after the end of the input"

func (h *handle) Set(name string, at int64) error {
	id, err := h.idOf(name)
	if err != nil {
		return err
	}
	op := h.op
	if err := plan.CheckTime(at); err != nil {
		return fmt.Errorf("timer %q: %w", name, err)
	}
	if op.firing != nil && op.env.Finishing() {
		op.env.Drop(op.node, droppedAtEnd)
		return h.cancel(id)
	}
	if op.firing == h {
		at = min(max(at, op.due.At+1), plan.LastTime)
	}
	if err := h.set(id, at); err != nil {
		return err
	}
	op.wake(h)
	return nil
}

func (h *handle) Cancel(name string) error {
	id, err := h.idOf(name)
	if err != nil {
		return err
	}
	return h.cancel(id)
}

func (h *handle) Get(name string) (at int64, ok bool, err error) {
	id, err := h.idOf(name)
	if err != nil {
		return 0, false, err
	}
	return h.get(id)
}

// idOf returns the id of a timer of the current key. It is valid until the next call.
func (h *handle) idOf(name string) (id []byte, err error) {
	switch key, keys := h.op.key, &h.op.def.keys; {
	case key == nil:
		err = errors.New("there is no current key: use timers only in the function for records, or in a timer's function")
	case keys.IsNull(key):
		err = errors.New("the record's key is null")
	case strings.Contains(name, "\x00"):
		err = errors.New("the name has a zero byte")
	default:
		h.id, err = keys.Append(appendName(h.id[:0], name), key)
	}
	if err != nil {
		return nil, fmt.Errorf("timer %q: %w", name, err)
	}
	return h.id, nil
}
