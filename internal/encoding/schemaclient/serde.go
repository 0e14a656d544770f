// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/encoding/lossless"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdeconv"
	"github.com/millrace/millrace/serde"
)

// An Encoder appends the payload that follows the schema id.
type Encoder[T any] = func(dst []byte, v T) ([]byte, error)

// A Format is a Go type with its schema.
type Format[T any] struct {
	Record string // the full name of the schema's record or message
	Own    *Doc   // the program's schema for T
	Flat   *Doc   // Own as one text without references, or nil if there is no such form
	// Like returns Own with its open details copied from another schema. Open details are those that the Go type does
	// not determine, such as time units. For a nil schema, Like uses the defaults for a new subject. The field is nil
	// if the type has no open details.
	Like   func(*Doc) (*Doc, error)
	Stored *lossless.Format // which details the encoding loses, so that stores can save them; nil if Plain saves them
	IsNull func(T) bool
	KeyErr error // if set, why T cannot be a key: equal values may have different bytes
	// Plain is the serde for stored values. It writes no schema id, because any later schema can read its output. It is
	// not valid if the format has no such encoding.
	Plain serde.Serde[T]

	// Reader and Writer convert from and to the data of a schema.
	Reader func(*Doc) (Decoder[T], error)
	Writer func(*Doc) (Encoder[T], error)
	// Shape returns equal strings for schemas that encode values identically, and "" for an invalid schema.
	Shape func(*Doc) string
}

// A family holds the serdes of one Format, one for each place of use, such as the keys of one topic.
type family[T any] struct {
	Format[T]
	kind    string // "avro"
	shape   string // of Own
	client  *Client
	options *Options
	library *Library[T]
	members sync.Map // schemabinding.Place: *member[T]
}

// A member is the serde for one place. It implements schemabinding.Link.
type member[T any] struct {
	*family[T]
	place   schemabinding.Place
	name    string
	readers *Readers[T]

	writer atomic.Pointer[writer[T]]

	mu   sync.Mutex // held while the writer is being prepared
	last failure
}

// Serde returns the serde for the Format that build returns. It is not bound to a place yet.
func Serde[T any](kind string, c *Client, o *Options, build func(*Options) (Format[T], error)) serde.Serde[T] {
	format, err := build(o)
	if c == nil || c.server == nil {
		o.Fail("it needs a registry, such as schema.FromEnv()")
	}
	if err = errors.Join(o.Err, err); err != nil {
		return failed[T](kind, err)
	}
	f := &family[T]{Format: format, kind: kind, shape: format.Shape(format.Own), client: c, options: o}
	f.library = NewLibrary(c, func(doc *Doc) (Decoder[T], error) { return fit(f.Own, doc, f.Reader) })
	return f.at(schemabinding.Place{})
}

// fit calls the given function to create a reader or a writer for the schema doc. If doc does not fit the program's
// schema, which is the first argument, the error is an ErrIncompatible.
func fit[F any](own, doc *Doc, open func(*Doc) (F, error)) (f F, err error) {
	if doc.Type != own.Type {
		return f, fmt.Errorf("%w: it is %v, and the program's is %v", ErrIncompatible, doc.Type, own.Type)
	}
	if f, err = open(doc); err != nil {
		err = fmt.Errorf("%w: %w", ErrIncompatible, err)
	}
	return f, err
}

func failed[T any](kind string, err error) serde.Serde[T] {
	err = fmt.Errorf("%s of %v: %w", kind, reflect.TypeFor[T](), err)
	return serde.Serde[T]{
		Name: kind, Err: err,
		Append: func(dst []byte, _ T) ([]byte, error) { return dst, err },
		Decode: func([]byte) (v T, _ error) { return v, err },
	}
}

func (f *family[T]) at(p schemabinding.Place) serde.Serde[T] {
	name := fmt.Sprintf("%s(%s)", f.kind, f.storedAs())
	switch {
	case p.Key && f.KeyErr != nil:
		return failed[T](f.kind, f.KeyErr)
	case p.Key && f.options.Mode == Latest:
		return failed[T](f.kind, errors.New("schema.Latest is not for keys: each new version would move them to other partitions"))
	case p.Key && f.options.RawBytes && f.Own.isBytes():
		name = fmt.Sprintf("%s(%s#raw)", f.kind, f.storedAs())
	case p.Key: // the name includes the shape, because the shape determines a key's bytes
		name = fmt.Sprintf("%s(%s#%.4x)", f.kind, f.storedAs(), sha256.Sum256([]byte(f.shape)))
	}
	m := &member[T]{family: f, place: p, name: name}
	m.readers = f.library.For(m.origin())
	found, _ := f.members.LoadOrStore(p, m)
	m = found.(*member[T])
	s := serde.Serde[T]{Name: name, Append: m.append, Decode: m.decode, IsNull: f.IsNull}
	if m.isPlain() {
		s = serde.Wrap(f.Plain, m.withoutID)
	} else if f.Stored != nil {
		s = serdeconv.Noted(s, f.Stored)
	}
	return serdeconv.Linked(s, m, func(next schemabinding.Place) serde.Serde[T] {
		next.Topic = cmp.Or(next.Topic, p.Topic)
		return f.at(next)
	})
}

func (f *family[T]) storedAs() string { return cmp.Or(f.options.StoredAs, ShortName(f.Record)) }

// isPlain reports whether m writes no schema id. Keys always have one, because the id is part of the bytes that are
// hashed for partitioning.
func (m *member[T]) isPlain() bool { return m.place.App != "" && !m.place.Key && m.Plain.Valid() }

// subject returns the subject of the topic, or "".
func (m *member[T]) subject() string {
	if m.place.Key {
		return m.options.Strategy(m.place.Topic, m.Record, "key")
	}
	return m.options.Strategy(m.place.Topic, m.Record, "value")
}

// origin returns the Origin of m's data. For stored values it is the zero Origin: their schemas are in the context of
// the registry's URL, and they never use RawBytes.
func (m *member[T]) origin() Origin {
	if m.place.App != "" && !m.place.Key {
		return Origin{}
	}
	return Origin{Subject: m.subject(), RawBytes: m.options.RawBytes}
}

// stateSubject returns the subject for the application's stores and internal topics.
func (m *member[T]) stateSubject() string {
	parts := []string{m.place.App, cmp.Or(OfTopic(m.place.Topic, m.storedAs()), m.storedAs()), "state"}
	if m.place.Key {
		parts = append(parts, "key")
	}
	if m.place.Version > 0 {
		parts = append(parts, fmt.Sprint(m.place.Version))
	}
	return strings.Join(parts, "-")
}

func (m *member[T]) append(dst []byte, v T) (out []byte, err error) {
	w := m.writer.Load()
	if w == nil || w.backend != m.client.current.Load() {
		w, err = m.lateWriter()
	}
	if err == nil {
		out, err = w.encode(appendID(dst, w.id), v)
	}
	if err != nil {
		return dst, fmt.Errorf("%s: %w", m.name, err)
	}
	return out, nil
}

func (m *member[T]) decode(src []byte) (v T, err error) {
	switch {
	case src != nil:
		v, err = m.readers.Decode(src)
	case m.IsNull == nil:
		err = serde.ErrNull
	}
	if err != nil {
		err = fmt.Errorf("%s: %w", m.name, err)
	}
	return v, err
}

// withoutID returns a serde that writes values with the given serde, without a schema id. It also reads values with a
// schema id, as found in the changelogs of Kafka Streams.
func (m *member[T]) withoutID(plain serde.Serde[T]) serde.Serde[T] {
	return serde.Serde[T]{Name: m.name, Append: plain.Append, IsNull: m.IsNull, Decode: func(src []byte) (T, error) {
		if src == nil || Framed(src) {
			return m.decode(src)
		}
		return plain.Decode(src)
	}}
}

func (m *member[T]) Registry() schemabinding.Registry { return m.client }

func (m *member[T]) CheckReading(ctx context.Context) error {
	b, subject := m.client.current.Load(), m.subject()
	if subject == "" {
		return nil
	}
	v, err := b.version(ctx, subject, latest)
	m.client.recordResult(err)
	switch {
	case errors.Is(err, errNotFound): // the producer has not registered its schema yet
		return nil
	case err == nil:
		err = m.readers.check(b, v)
	}
	return ofSubject(subject, err)
}

func (m *member[T]) Ready(src []byte) bool {
	_, src, _ = lossless.Cut(src) // decoding reports damaged notes
	id, _, ok := split(src)
	if !ok {
		return true
	}
	return m.readers.ready(id)
}

func (m *member[T]) KeyID() int {
	if w := m.writer.Load(); w != nil && m.place.Key && m.place.App != "" {
		return w.id
	}
	return 0
}
