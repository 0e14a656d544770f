// SPDX-License-Identifier: Apache-2.0

package keytimers

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/serde"
)

// A timer's id is its name, a zero byte and its encoded key. A timer has two rows (see docs/reference/store.md):
//
//	0 | time, uint64 | id   the queue row, which finds the earliest timers
//	1 | id                  the timer's own row
const (
	queueRow byte = iota
	timerRow
	idInQueueRow = 1 + 8
)

// A row is the value of a timer's own row. A queue row has the zero value.
type row struct {
	at     int64 // when the timer fires
	queued int64 // the time in its queue row, which is not after at
}

var errDamaged = fmt.Errorf("timer: %w", statestore.ErrDamaged)

func appendName(dst []byte, name string) []byte { return append(append(dst, name...), 0) }

func splitID(id []byte) (name string, key []byte, err error) {
	text, key, ok := bytes.Cut(id, []byte{0})
	if !ok {
		return "", nil, errDamaged
	}
	return string(text), key, nil
}

// rowKeys returns the serde of the store's keys. Its name has the format's version, and the name of the record keys'
// serde.
func rowKeys(keys string) serde.Serde[[]byte] {
	return serde.Serde[[]byte]{
		Name:   "timer1(" + keys + ")",
		Append: func(dst, key []byte) ([]byte, error) { return append(dst, key...), nil },
		Decode: func(src []byte) ([]byte, error) { return bytes.Clone(src), nil },
	}
}

var rowValues = serde.Serde[row]{Name: "timer1", Append: appendRow, Decode: decodeRow}

func appendRow(dst []byte, r row) ([]byte, error) {
	return binary.AppendUvarint(binary.AppendUvarint(dst, uint64(r.at)), uint64(r.at-r.queued)), nil
}

func decodeRow(src []byte) (row, error) {
	at, n := binary.Uvarint(src)
	if n <= 0 {
		return row{}, errDamaged
	}
	early, m := binary.Uvarint(src[n:])
	if m <= 0 || n+m != len(src) || at > uint64(plan.LastTime) || early > at {
		return row{}, errDamaged
	}
	return row{int64(at), int64(at - early)}, nil
}

// A shownID is a timer's id as queries show it.
type shownID struct {
	Key  jsontext.Value `json:"key"`
	Name string         `json:"name"`
}

// shown defines how queries display the store: one row for each timer, with its time as the value.
func shown(keys serdecore.Text) *plan.Shown {
	ids := serdecore.Text{
		ToJSON: func(id []byte) (jsontext.Value, error) {
			name, key, err := splitID(id)
			if err != nil {
				return nil, err
			}
			text, err := keys.ToJSON(key)
			if err != nil {
				return nil, err
			}
			return json.Marshal(shownID{text, name}, jsontext.AllowInvalidUTF8(true))
		},
		FromText: func(text string) ([]byte, error) {
			var id shownID
			if json.Unmarshal([]byte(text), &id, json.RejectUnknownMembers(true)) != nil || id.Key == nil {
				return nil, fmt.Errorf(`%.100q does not select a timer: write {"key": ..., "name": "..."}`, text)
			}
			key, err := keys.FromJSON(id.Key)
			return append(appendName(nil, id.Name), key...), err
		},
	}
	times := serdecore.Text{ToJSON: func(src []byte) (jsontext.Value, error) {
		r, err := decodeRow(src)
		if err != nil {
			return nil, err
		}
		return json.Marshal(time.UnixMilli(r.at).UTC().Format(time.RFC3339Nano))
	}}
	return &plan.Shown{Prefix: []byte{timerRow}, Keys: ids, Values: times}
}
