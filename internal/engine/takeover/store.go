// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A store is a store of the plan, with what is known about the rows that Kafka Streams ("Java") has left for it.
type store struct {
	*plan.Store
	sub       *plan.Sub
	changelog string
	kind      string
	windows   statestore.WindowOptions
	rows      rowChecker // nil: the store cannot use Java's rows
	hashed    bool       // the engine expects each key in the partition of its hash

	copied bool    // Java has no changelog; the rows must be copied from the topic Store.Java.Source
	scans  []*scan // by partition
}

type rowChecker interface{ CheckRow(key, value []byte) error }

// storesOf opens the stores of a plan in memory, to learn their kinds and serdes.
func storesOf(p *plan.Plan) (stores []*store) {
	for _, sub := range p.Subs {
		for _, def := range sub.Stores {
			open := def.Empty()
			st := &store{Store: def, sub: sub, changelog: p.Changelog(def.Name), kind: open.Kind(), hashed: hashed(sub, def)}
			if def.Java.Same {
				st.rows, _ = open.(rowChecker)
			}
			if w, ok := open.(interface {
				Options() statestore.WindowOptions
			}); ok {
				st.windows = w.Options()
			}
			stores = append(stores, st)
		}
	}
	return stores
}

// hashed reports whether each row of a store must be in the partition that its key hashes to. That is so if a DSL
// operator fills the store directly from a repartition topic.
func hashed(sub *plan.Sub, def *plan.Store) bool {
	from := sub.Sources[0]
	return len(sub.Sources) == 1 && from.Internal && from.KeySuffix == 0 && slices.ContainsFunc(from.Children, func(n *plan.Node) bool {
		return slices.Contains(n.Stores, def) && !strings.HasPrefix(n.Op, "process")
	})
}

func (st *store) records() (n int64) {
	for _, c := range st.scans {
		n += c.records
	}
	return n
}

// split parses the key of a changelog record. The time is the start of a window or the end of a session.
func (st *store) split(record []byte) (key []byte, time int64, _ error) {
	key, time, ok := record, plan.NoTime, true
	switch st.kind {
	case statestore.KindWindow:
		key, time, ok = windowKey(record, st.windows.Duplicates)
	case statestore.KindSession:
		key, time, ok = sessionKey(record)
	}
	if !ok {
		return nil, 0, fmt.Errorf("the key %.100q is not one of this %s store: Java's is of another kind", record, st.kind)
	}
	return key, time, nil
}

// maxKeyTime is the highest plausible time in a window or session key. It tells such keys from plain ones: eight bytes
// of text decode to a higher number, while real times are lower even in microseconds.
const maxKeyTime = 1 << 53

func windowKey(b []byte, duplicates bool) (key []byte, start int64, ok bool) {
	n := len(b) - 12
	if n < 0 {
		return nil, 0, false
	}
	at, seq := binary.BigEndian.Uint64(b[n:]), binary.BigEndian.Uint32(b[n+8:])
	return b[:n], int64(at), at < maxKeyTime && (duplicates || seq == 0)
}

func sessionKey(b []byte) (key []byte, end int64, ok bool) {
	n := len(b) - 16
	if n < 0 {
		return nil, 0, false
	}
	last, first := binary.BigEndian.Uint64(b[n:]), binary.BigEndian.Uint64(b[n+8:])
	return b[:n], int64(last), first <= last && last < maxKeyTime
}

// plainKey reports whether a key can be neither a window key nor a session key.
func plainKey(b []byte) bool {
	_, _, window := windowKey(b, true)
	_, _, session := sessionKey(b)
	return !window && !session
}

// check returns an error if the store cannot use the row in r. key and time are the results of split.
func (st *store) check(partition int32, key []byte, time int64, r *plan.Raw) (err error) {
	defer catch(&err)
	if step := st.Java.Advance; step > 0 && (time%step != 0 || r.Timestamp > st.windows.End(time)) {
		return fmt.Errorf("the windows in Java have another size or advance: one starts at %d and has a record of %d", time, r.Timestamp)
	}
	if st.hashed && kafkaio.PartitionFor(key, int32(len(st.scans))) != partition {
		return errors.New("the row is not in the partition of its key's hash, so it would not be found: Java has another partitioner, or another kind of store")
	}
	return st.rows.CheckRow(key, r.Value)
}
