// SPDX-License-Identifier: Apache-2.0

package change

import (
	"cmp"
	"strconv"
	"time"

	"github.com/millrace/millrace/connect"
)

// An Encoder encodes and sends the events of a source, without allocating per event. Each row must have one value per
// column of its table.
type Encoder struct {
	out        connect.Output
	origin     Origin
	place      []byte // the JSON that At has prepared: the last fields of an event's "source" object
	key, value []byte
	now        int64            // the time of the last event; never decreases
	truncated  map[string]int64 // the time of each topic's last truncation
	rejected   int64            // the output's rejection count when the snapshot began
}

// NewEncoder returns an encoder that sends to out.
func NewEncoder(out connect.Output) *Encoder {
	e := &Encoder{out: out, truncated: map[string]int64{}}
	e.At(Origin{})
	return e
}

// At sets the origin of the following events. It uses only o.Time, o.Snapshot and the fields for the position in the
// database's log. An empty Snapshot means "false".
func (e *Encoder) At(o Origin) {
	e.origin = o
	p := strconv.AppendInt(append(e.place[:0], `,"ts_ms":`...), o.Time, 10)
	p = appendText(p, `,"snapshot":`, cmp.Or(o.Snapshot, "false"))
	p = appendNumber(appendNumber(p, `,"lsn":`, o.LSN), `,"txId":`, o.TxID)
	p = appendText(appendNumber(appendText(p, `,"file":`, o.File), `,"pos":`, o.Pos), `,"gtid":`, o.GTID)
	e.place = append(p, '}')
}

// Read sends a row of a snapshot.
func (e *Encoder) Read(t *Table, row *Row) error { return e.send(t, Read, nil, row, row) }

// Create sends a new row.
func (e *Encoder) Create(t *Table, row *Row) error { return e.send(t, Create, nil, row, row) }

// Update sends a changed row. The old row (before) may be nil if the table has a key and the key is unchanged. If the
// key has changed, Update sends a deletion and a creation, so the new row (after) should have all columns.
func (e *Encoder) Update(t *Table, before, after *Row) error {
	if !t.KeyChanged(before, after) {
		return e.send(t, Update, before, after, after)
	}
	if err := e.Delete(t, before); err != nil {
		return err
	}
	return e.Create(t, after)
}

// Delete sends a deletion, and a tombstone if the table has a key.
func (e *Encoder) Delete(t *Table, row *Row) error {
	if err := e.send(t, Delete, row, nil, row); err != nil || len(t.key) == 0 {
		return err
	}
	return e.out.Send(connect.Record{Topic: t.Topic, Key: e.key})
}

// BeginSnapshot sends the truncation that begins a table's snapshot. Until EndSnapshot, the caller may send only the
// rows of that snapshot.
func (e *Encoder) BeginSnapshot(t *Table) error {
	e.rejected = e.rejections()
	defer e.At(e.markSnapshot(SnapshotFirst))
	return e.Truncate(t)
}

// EndSnapshot sends the end of a table's snapshot to every partition.
func (e *Encoder) EndSnapshot(t *Table) error {
	mark := SnapshotLast
	if e.rejections() != e.rejected {
		mark = SnapshotIncomplete
	}
	defer e.At(e.markSnapshot(mark))
	return e.out.Send(connect.Record{Topic: t.Topic, Partition: connect.Everywhere, Value: e.encode(t, SnapshotEnd, nil, nil)})
}

// markSnapshot sets the Snapshot of the following events, and returns the previous origin.
func (e *Encoder) markSnapshot(mark string) Origin {
	was, marked := e.origin, e.origin
	marked.Snapshot = mark
	e.At(marked)
	return was
}

func (e *Encoder) rejections() int64 {
	if out, ok := e.out.(connect.RejectionCounter); ok {
		return out.Rejections()
	}
	return 0
}

// Truncate sends a truncation to every partition. Each truncation of a topic has a distinct time, so that a consumer
// can recognise the copies of one truncation in different partitions.
func (e *Encoder) Truncate(t *Table) error {
	e.now = max(e.now, e.truncated[t.Topic]+1)
	value := e.encode(t, Truncate, nil, nil)
	e.truncated[t.Topic] = e.now
	return e.out.Send(connect.Record{Topic: t.Topic, Partition: connect.Everywhere, Value: value})
}

func (e *Encoder) send(t *Table, op Op, before, after, key *Row) error {
	r := connect.Record{Topic: t.Topic, Value: e.encode(t, op, before, after)}
	if len(t.key) > 0 {
		e.key = t.appendRow(e.key[:0], key, t.key)
		r.Key = e.key
	}
	return e.out.Send(r)
}

func (e *Encoder) encode(t *Table, op Op, before, after *Row) []byte {
	v := t.appendRow(append(e.value[:0], `{"before":`...), before, t.all)
	v = t.appendRow(append(v, `,"after":`...), after, t.all)
	v = append(append(v, t.source...), e.place...)
	v = append(append(append(v, `,"op":"`...), op...), `","ts_ms":`...)
	e.now = max(e.now, time.Now().UnixMilli())
	e.value = append(strconv.AppendInt(v, e.now, 10), t.columns...)
	return e.value
}

func appendNumber(dst []byte, field string, v uint64) []byte {
	if v == 0 {
		return dst
	}
	return strconv.AppendUint(append(dst, field...), v, 10)
}

func appendText(dst []byte, field, v string) []byte {
	if v == "" {
		return dst
	}
	return appendQuote(append(dst, field...), v)
}
