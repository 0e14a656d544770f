// SPDX-License-Identifier: Apache-2.0

package kstream

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A waitKey is the store key of the unmatched values with one side, key and time.
type waitKey[K any] struct {
	at   int64
	left bool
	key  K
	bare bool // a scan bound with only the time
}

// waiting holds the unmatched values of a waitKey. Only one of its fields is used.
type waiting[L, R any] struct {
	left  []L
	right []R
}

// unmatchedStore registers the store of unmatched records.
func unmatchedStore[K, L, R any](t *processor.Topology, name string, keys serde.Serde[K], lefts serde.Serde[L], rights serde.Serde[R]) *plan.Store {
	return plan.GraphOf(t).AddStore(&plan.Store{
		Name: name, Site: plan.Site(), Drains: true, Prefetchers: plan.NoPrefetchers, Rows: plan.Rows{Format: plan.UnmatchedRows, Suffix: keys.Suffix},
		Open: func(base statestore.BackingStore, opt statestore.Options) statestore.Core {
			return statestore.CoreOf(statestore.OpenKeyValue(name, waitKeys(keys), waitingValues(lefts, rights), base, opt))
		},
	})
}

// waitKeys returns the serde of waitKey, which sorts in scan order:
//
//	time int64 | 1 if left, else 0 | key
func waitKeys[K any](keys serde.Serde[K]) serde.Serde[waitKey[K]] {
	return serde.Serde[waitKey[K]]{
		Name: "waiting(" + keys.Name + ")",
		Append: func(dst []byte, k waitKey[K]) ([]byte, error) {
			dst = binary.BigEndian.AppendUint64(dst, uint64(k.at))
			if k.bare {
				return dst, nil
			}
			left := byte(0)
			if k.left {
				left = 1
			}
			return keys.Append(append(dst, left), k.key)
		},
		Decode: func(b []byte) (k waitKey[K], err error) {
			if len(b) < 9 {
				return k, errShortWait
			}
			k.at, k.left = int64(binary.BigEndian.Uint64(b)), b[8] != 0
			k.key, err = keys.Decode(b[9:])
			return k, err
		},
	}
}

var errShortWait = errors.New("join: a stored row of unmatched records is truncated")

// waitingValues is the encoding of waiting:
//
//	1 if left, else 0 | of each value: length uint32, bytes
func waitingValues[L, R any](lefts serde.Serde[L], rights serde.Serde[R]) serde.Serde[waiting[L, R]] {
	return serde.Serde[waiting[L, R]]{
		Name: fmt.Sprintf("waiting(%s,%s)", lefts.Name, rights.Name),
		Append: func(dst []byte, w waiting[L, R]) ([]byte, error) {
			if len(w.left) > 0 {
				return appendWaiting(append(dst, 1), lefts, w.left)
			}
			return appendWaiting(append(dst, 0), rights, w.right)
		},
		Decode: func(b []byte) (w waiting[L, R], err error) {
			if len(b) == 0 {
				return w, errShortWait
			}
			if b[0] == 1 {
				w.left, err = parseWaiting(b[1:], lefts)
			} else {
				w.right, err = parseWaiting(b[1:], rights)
			}
			return w, err
		},
	}
}

func appendWaiting[V any](dst []byte, s serde.Serde[V], values []V) (_ []byte, err error) {
	for _, v := range values {
		at := len(dst)
		if dst, err = s.Append(append(dst, 0, 0, 0, 0), v); err != nil {
			return dst, err
		}
		n := len(dst) - at - 4
		if n > math.MaxInt32 {
			return dst, fmt.Errorf("value of %d bytes", n)
		}
		binary.BigEndian.PutUint32(dst[at:], uint32(n))
	}
	return dst, nil
}

func parseWaiting[V any](b []byte, s serde.Serde[V]) (values []V, err error) {
	for len(b) > 0 {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.BigEndian.Uint32(b)) {
			return nil, errShortWait
		}
		n := 4 + int(binary.BigEndian.Uint32(b))
		v, err := s.Decode(b[4:n:n])
		if err != nil {
			return nil, err
		}
		values, b = append(values, v), b[n:]
	}
	return values, nil
}
