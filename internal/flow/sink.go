// SPDX-License-Identifier: Apache-2.0

package flow

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/verbatim"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/serde"
)

// A sink is the sink of a task. Its entry captures nothing else, because a closure loads all its captures at each call.
type sink[K, V, W any] struct {
	env                    plan.Env
	node                   *plan.Node
	here                   Place
	keys                   encoder[K]
	values                 encoder[W]
	plainKeys, plainValues bool // they are their bytes
	out                    plan.Output
	to                     func(processor.Record[K, V]) (plan.Output, error)
}

// output encodes records and sends them to out, or where to says. V is W, or the [Change] of a row of W. If output were
// inlined, the calls in its closure would not be.
//
//go:noinline
func output[K, V, W any](env plan.Env, n *plan.Node, keys serde.Serde[K], values serde.Serde[W], out plan.Output, to func(processor.Record[K, V]) (plan.Output, error)) Next[K, V] {
	s := &sink[K, V, W]{
		env: env, node: n, here: PlaceOf(env, n), out: out, to: to,
		keys: encoder[K]{serde: keys, what: "key"}, plainKeys: verbatim.Encodes(keys),
		values: encoder[W]{serde: values, what: "value"}, plainValues: verbatim.Encodes(values),
	}
	return withoutSchemaHeaders(n, func(r processor.Record[K, V]) (err error) {
		s.here.Enter()
		var key, value []byte
		if s.plainKeys {
			key = verbatim.Bytes(&r.Key)
		} else if key, err = s.keys.encode(r.Key); err != nil {
			return s.failed(err)
		}
		switch w := written[W](&r.Value); {
		case w == nil:
		case s.plainValues:
			value = verbatim.Bytes(w)
		default:
			if value, err = s.values.encode(*w); err != nil {
				return s.failed(err)
			}
		}
		if r.Timestamp < 0 {
			return s.failed(fmt.Errorf("timestamp %d is negative", r.Timestamp))
		}
		way := s.out
		if s.to != nil {
			if way, err = s.to(r); err != nil {
				return s.failed(err)
			}
		}
		if err = way(key, value, r.Timestamp, r.Headers); err != nil && errors.Is(err, plan.ErrTooLarge) {
			return s.failed(err)
		}
		return err
	})
}

// written returns the value of a stream's record, or a table's new one. It is nil for a row that is deleted.
func written[W any](value any) *W {
	if w, ok := value.(*W); ok {
		return w
	}
	if row := &value.(*Change[W]).New; row.OK {
		return &row.Value
	}
	return nil
}

func (s *sink[K, V, W]) failed(err error) error {
	_, err = s.env.Failed(s.node, plan.Producing, 0, err)
	return err
}

// An encoder encodes into a buffer of its own: Output copies what it is given.
type encoder[T any] struct {
	serde serde.Serde[T]
	what  string // in errors
	buf   []byte
}

// encode gives the bytes of v until the next call, nil for a null.
func (e *encoder[T]) encode(v T) ([]byte, error) {
	if e.serde.IsNull != nil && e.serde.IsNull(v) {
		return nil, nil
	}
	b, err := e.serde.Append(e.buf[:0], v)
	if err != nil {
		return nil, fmt.Errorf("encode the %s: %w", e.what, err)
	}
	if b == nil {
		b = []byte{} // present, though of no bytes
	}
	if cap(b) > cap(e.buf) {
		e.buf = b
	}
	return b, nil
}
