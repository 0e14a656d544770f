// SPDX-License-Identifier: Apache-2.0

package task

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/plan"
)

// letterHeader begins the names of the headers that tell of a failure (KIP-1034).
const letterHeader = "__streams.errors."

// The headers of a dead letter, in this order, behind those of the record.
const (
	letterException = letterHeader + "exception"
	letterMessage   = letterHeader + "message"
	letterStack     = letterHeader + "stacktrace"
	letterTopic     = letterHeader + "topic"
	letterPartition = letterHeader + "partition"
	letterOffset    = letterHeader + "offset"
)

// bury sends the record that came in, or an empty one where there was none, to a
// topic of dead letters, with the headers of KIP-1034.
func (t *Task) bury(topic string, e *RecordError) error {
	raw := t.current.AsFetched()
	if t.current.Waited != nil {
		raw = new(t.current.Waited())
	} else if raw == nil {
		raw = &plan.Raw{Timestamp: max(t.stream.now, 0)}
	}
	return t.buryRaw(topic, raw, e)
}

// letters is the way to a topic of dead letters. One that the broker refuses for a time that is
// ahead of its clock is sent again with the present one.
func (t *Task) letters(topic string) plan.Output {
	if out := t.dead[topic]; out != nil {
		return out
	}
	var out plan.Output
	if ways, ok := t.cfg.Out.(SinkOutputs); ok {
		out = t.output(ways, Way{Topic: topic, Partition: AnyPartition, Refused: func(r Refused) (func() error, error) {
			return func() error {
				if !r.TooNew || r.Record.Timestamp <= t.now {
					return fmt.Errorf("write a dead letter to %s: %w", r.Partition, r.Err)
				}
				return out(r.Record.Key, r.Record.Value, t.now, r.Record.Headers)
			}, nil
		}})
	} else {
		out = t.cfg.Out.Output(topic)
	}
	t.dead[topic] = out
	return out
}

func (t *Task) buryRaw(topic string, raw *plan.Raw, e *RecordError) error {
	headers := slices.Clone(raw.Headers)
	add := func(key, value string) { headers = append(headers, plan.Header{Key: key, Value: []byte(value)}) }
	add(letterException, kindOf(e.Err))
	add(letterMessage, e.Err.Error())
	add(letterStack, stackOf(e))
	add(letterTopic, e.Topic)
	add(letterPartition, strconv.Itoa(int(e.Partition)))
	add(letterOffset, strconv.FormatInt(e.Offset, 10))
	return t.letters(topic)(raw.Key, raw.Value, max(raw.Timestamp, 0), headers)
}

// kindOf names the type of the innermost error.
func kindOf(err error) string {
	for {
		inner := errors.Unwrap(err)
		if _, ok := err.(*PanicError); ok && inner == nil { //nolint:errorlint // the innermost one
			return "*runtime.PanicError" // which programs may look for, wherever the type stands
		}
		if inner == nil {
			return fmt.Sprintf("%T", err)
		}
		err = inner
	}
}

// stackOf is where it failed: the stack of a panic, or the node.
func stackOf(e *RecordError) string {
	if p, ok := errors.AsType[*PanicError](e.Err); ok {
		return e.Node + "\n" + string(p.Stack)
	}
	return e.Node
}

// A Letter is a dead letter taken apart.
type Letter struct {
	From   assign.Partition // where the record came from, or where the broker has refused it
	Step   string           // that failed, as [Describe] names it
	Record plan.Raw         // as it came; Offset -1: it is one that a sink has written
}

// ReadLetter takes a record of a topic of dead letters apart.
func ReadLetter(r plan.Raw) (Letter, error) {
	names := []string{letterException, letterMessage, letterStack, letterTopic, letterPartition, letterOffset}
	own := len(r.Headers) - len(names)
	if own < 0 || !slices.EqualFunc(r.Headers[own:], names, func(h plan.Header, name string) bool { return h.Key == name }) {
		return Letter{}, errors.New("the record has no headers that tell of a failure: it is no dead letter")
	}
	told := func(i int) string { return string(r.Headers[own+i].Value) }
	num, err := strconv.ParseInt(told(4), 10, 32)
	offset, err2 := strconv.ParseInt(told(5), 10, 64)
	if err := errors.Join(err, err2); err != nil {
		return Letter{}, fmt.Errorf("read where a dead letter came from: %w", err)
	}
	l := Letter{From: assign.Partition{Topic: told(3), Num: int32(num)}, Record: r}
	l.Step, _, _ = strings.Cut(told(2), "\n")
	l.Record.Headers, l.Record.Offset = slices.Clone(r.Headers[:own]), offset
	return l, nil
}
