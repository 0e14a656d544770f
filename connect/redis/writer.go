// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/rows"
)

// A writer turns records into Redis commands, and runs them in Lua scripts. It buffers nothing between calls.
type writer struct {
	Sink
	*offsetStore
	key    template
	task   *connect.Task
	parser rows.Parser

	record   *connect.Record // the record being translated
	commands []command
	bytes    int

	columns string // the "columns" JSON of the last change event
	width   int    // the number of those columns
}

// Redis serves no other client while a script runs. These limits on a script's size keep that pause to a few
// milliseconds.
const (
	scriptCommands = 1000
	scriptBytes    = 4 << 20
)

// A dataError is an error that a record causes, so the record is rejected.
type dataError struct{ error }

func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	for i := range records {
		r := &records[i]
		if w.record = r; w.cursors[r.Origin()] == nil {
			return fmt.Errorf("partition %d of %s is written before it is resumed", r.Partition, r.Origin().Topic)
		}
		err := w.translate(ctx)
		bad, rejected := errors.AsType[dataError](err)
		if rejected {
			if err = w.Flush(ctx); err == nil {
				err = w.task.Reject(*r, bad.error)
			}
		}
		if err != nil {
			return err
		}
		if rejected || r.Rejected {
			w.noteRejection()
		}
		// The offset advances with the record's last command, so its earlier commands may run again after a failure.
		// They are idempotent, except for an append to a stream or list, which therefore advances the offset itself.
		if n := len(w.commands); n == 0 || w.commands[n-1].record != r {
			w.add()
		}
		w.commands[len(w.commands)-1].movesOffset = true
		if w.bytes += len(r.Key) + len(r.Value); len(w.commands) >= scriptCommands || w.bytes >= scriptBytes {
			if err := w.Flush(ctx); err != nil {
				return err
			}
		}
	}
	return w.Flush(ctx)
}

func (w *writer) Flush(ctx context.Context) error {
	err := w.run(ctx, w.commands)
	clear(w.commands)
	w.commands, w.bytes = w.commands[:0], 0
	return err
}

func (w *writer) Close() error { return w.client.Close() }

func (w *writer) add(args ...any) {
	w.commands = append(w.commands, command{args: args, record: w.record})
}

// translate adds the commands for w.record. If it returns a dataError, it has added none.
func (w *writer) translate(ctx context.Context) error {
	r := w.record
	if r.Value == nil && (r.Key == nil || w.Tombstones == "ignore" || w.appends() && w.KeyField == "") {
		return nil
	}
	row, err := w.object()
	if err != nil {
		return err
	}
	if row != nil && !w.appends() {
		if e, ok, err := w.parser.Event(row); err != nil {
			return dataError{err}
		} else if ok {
			return w.change(ctx, e)
		}
	}
	key, err := w.key.fill(&w.parser, r)
	switch {
	case err != nil:
		return dataError{err}
	case w.appends():
		return w.append(key, row)
	case r.Value == nil:
		w.remove(key)
	default:
		w.replace(key, r.Value, row)
	}
	return nil
}

// object returns the fields of the current record's value. It returns nil if the value is not a JSON object, or if the
// options make the fields unnecessary.
func (w *writer) object() (rows.Row, error) {
	if w.Type == "list" || w.Type == "stream" && w.ValueField != "" || !rows.IsObject(w.record.Value) {
		return nil, nil
	}
	row, err := w.parser.Row(w.record.Value)
	if err != nil && w.spreads() {
		return nil, dataError{fmt.Errorf("value: %w", err)}
	}
	return row, nil
}

// spreads reports whether each field of a JSON object becomes a field of the Redis hash or stream entry.
func (w *writer) spreads() bool {
	return (w.Type == "hash" || w.Type == "stream") && w.ValueField == ""
}

// pairs returns the field names and values for a hash or a stream entry. It leaves out null fields, because Redis has
// no null.
func (w *writer) pairs(value []byte, row rows.Row) []any {
	if row == nil || !w.spreads() {
		return []any{cmp.Or(w.ValueField, "value"), value}
	}
	pairs := make([]any, 0, 2*len(row))
	for _, f := range row {
		if !f.Value.Null() {
			pairs = append(pairs, f.Name, f.Value.Text())
		}
	}
	return pairs
}

func (w *writer) replace(key, value []byte, row rows.Row) {
	switch {
	case w.Type == "hash":
		w.add("UNLINK", key)
		w.addEach("HSET", key, w.pairs(value, row))
		w.expire(key)
	case w.TTL > 0:
		w.add("SET", key, value, "PX", w.TTL.Milliseconds())
	default:
		w.add("SET", key, value)
	}
}

// addEach adds the named command for a key with the given arguments. It splits too many arguments over several
// commands, and adds nothing if there are no arguments.
func (w *writer) addEach(name string, key any, args []any) {
	for some := range slices.Chunk(args, maxArguments) {
		w.add(append([]any{name, key}, some...)...)
	}
}

func (w *writer) expire(key []byte) {
	if w.TTL > 0 {
		w.add("PEXPIRE", key, w.TTL.Milliseconds())
	}
}

func (w *writer) append(key []byte, row rows.Row) error {
	args := []any{"RPUSH", key, w.record.Value}
	if w.Type == "stream" {
		pairs, err := w.entry(row)
		if err != nil {
			return dataError{err}
		}
		if args = []any{"XADD", key}; w.MaxLength > 0 {
			args = append(args, "MAXLEN", w.MaxLength)
		}
		args = append(append(args, "*"), pairs...)
	}
	w.commands = append(w.commands, command{args, w.record, true})
	if w.Type == "list" && w.MaxLength > 0 {
		w.add("LTRIM", key, -w.MaxLength, -1)
	}
	w.expire(key)
	return nil
}

// entry returns the fields and values of a stream's entry. A tombstone has only its key.
func (w *writer) entry(row rows.Row) (pairs []any, err error) {
	r := w.record
	if r.Value != nil {
		if pairs = w.pairs(r.Value, row); len(pairs) == 0 { // an entry needs at least one field
			pairs = w.pairs(r.Value, nil)
		}
	}
	if w.KeyField != "" && r.Key != nil {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == w.KeyField {
				return nil, fmt.Errorf("the value has a field %q, which is the key.field", w.KeyField)
			}
		}
		pairs = append(pairs, w.KeyField, r.Key)
	}
	if len(pairs) > maxArguments {
		return nil, fmt.Errorf("the value has more than %d fields: set value.field", maxArguments/2)
	}
	return pairs, nil
}
