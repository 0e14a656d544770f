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

// deadLetters writes failed records to dead-letter topics, with headers that describe the failure.
type deadLetters struct {
	outputs *topicOutputs
	byTopic map[string]plan.Output
	muted   func(timestamp int64) bool // nil unless the task has a [Rewind]
}

// letterHeader is the prefix of the headers that describe a failure (KIP-1034).
const letterHeader = "__streams.errors."

// The headers of a dead letter. They follow the record's own headers in this order.
const (
	letterException = letterHeader + "exception"
	letterMessage   = letterHeader + "message"
	letterStack     = letterHeader + "stacktrace"
	letterTopic     = letterHeader + "topic"
	letterPartition = letterHeader + "partition"
	letterOffset    = letterHeader + "offset"
)

// output returns the output for a dead-letter topic. If the broker rejects a dead letter because its
// timestamp is ahead of the broker's clock, the letter is sent again with the current time.
func (dl *deadLetters) output(topic string) plan.Output {
	if out := dl.byTopic[topic]; out != nil {
		return out
	}
	var out plan.Output
	if ways, ok := dl.outputs.out.(SinkOutputs); ok {
		out = dl.outputs.open(ways, Destination{Topic: topic, Partition: AnyPartition, OnReject: func(r Rejected) (func() error, error) {
			return func() error {
				if !r.TooNew || r.Record.Timestamp <= dl.outputs.wall.now {
					return fmt.Errorf("write a dead letter to %s: %w", r.Partition, r.Err)
				}
				return out(r.Record.Key, r.Record.Value, dl.outputs.wall.now, r.Record.Headers)
			}, nil
		}})
	} else {
		out = dl.outputs.out.Output(topic)
	}
	dl.byTopic[topic] = out
	return out
}

func (dl *deadLetters) send(topic string, raw *plan.Raw, e *RecordError) error {
	headers := slices.Clone(raw.Headers)
	add := func(key, value string) { headers = append(headers, plan.Header{Key: key, Value: []byte(value)}) }
	add(letterException, kindOf(e.Err))
	add(letterMessage, e.Err.Error())
	add(letterStack, stackOf(e))
	add(letterTopic, e.Topic)
	add(letterPartition, strconv.Itoa(int(e.Partition)))
	add(letterOffset, strconv.FormatInt(e.Offset, 10))
	return dl.output(topic)(raw.Key, raw.Value, max(raw.Timestamp, 0), headers)
}

// kindOf names the type of the innermost error.
func kindOf(err error) string {
	for {
		inner := errors.Unwrap(err)
		if _, ok := err.(*PanicError); ok && inner == nil { //nolint:errorlint // the innermost one
			return "*runtime.PanicError" // consumers may match this name, so it does not follow the type's package
		}
		if inner == nil {
			return fmt.Sprintf("%T", err)
		}
		err = inner
	}
}

// stackOf returns the location of a failure: the operator, followed by the stack if it panicked.
func stackOf(e *RecordError) string {
	if p, ok := errors.AsType[*PanicError](e.Err); ok {
		return e.Node + "\n" + string(p.Stack)
	}
	return e.Node
}

// A Letter is a parsed dead letter.
type Letter struct {
	From   assign.Partition // the partition that the record came from, or for which the broker rejected it
	Step   string           // the operator that failed, as [Describe] names it
	Record plan.Raw         // the original record; Offset is -1 if a sink wrote it
}

// ReadLetter parses a record of a dead-letter topic.
func ReadLetter(r plan.Raw) (Letter, error) {
	names := []string{letterException, letterMessage, letterStack, letterTopic, letterPartition, letterOffset}
	own := len(r.Headers) - len(names)
	if own < 0 || !slices.EqualFunc(r.Headers[own:], names, func(h plan.Header, name string) bool { return h.Key == name }) {
		return Letter{}, errors.New("the record is no dead letter: it lacks the __streams.errors headers")
	}
	told := func(i int) string { return string(r.Headers[own+i].Value) }
	num, err := strconv.ParseInt(told(4), 10, 32)
	offset, err2 := strconv.ParseInt(told(5), 10, 64)
	if err := errors.Join(err, err2); err != nil {
		return Letter{}, fmt.Errorf("parse the origin of a dead letter: %w", err)
	}
	l := Letter{From: assign.Partition{Topic: told(3), Num: int32(num)}, Record: r}
	l.Step, _, _ = strings.Cut(told(2), "\n")
	l.Record.Headers, l.Record.Offset = slices.Clone(r.Headers[:own]), offset
	return l, nil
}
