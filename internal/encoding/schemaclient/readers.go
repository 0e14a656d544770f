// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// A Decoder decodes the payload that follows the schema id.
type Decoder[T any] = func(payload []byte) (T, error)

// An Origin is where data comes from.
type Origin struct {
	// Subject tells the registry in which schema context to look up an id. With "", the registry's URL decides.
	Subject string
	// RawBytes is true if data of the Avro schema "bytes" has no length prefix.
	RawBytes bool
}

// A Library caches the Readers of each origin.
type Library[T any] struct {
	client  *Client
	open    func(*Doc) (Decoder[T], error)
	readers sync.Map // Origin: *Readers[T]
}

// NewLibrary returns a library that creates its decoders with the given function, once per origin and schema.
func NewLibrary[T any](c *Client, open func(*Doc) (Decoder[T], error)) *Library[T] {
	return &Library[T]{client: c, open: open}
}

// For returns the readers of an origin.
func (l *Library[T]) For(o Origin) *Readers[T] {
	rs, ok := l.readers.Load(o)
	if !ok {
		rs, _ = l.readers.LoadOrStore(o, &Readers[T]{client: l.client, origin: o, open: l.open, misses: map[readerKey]failure{}})
	}
	return rs.(*Readers[T])
}

// Readers caches a decoder for each writer schema. Decoding with a cached schema takes no lock.
type Readers[T any] struct {
	client *Client
	origin Origin
	open   func(*Doc) (Decoder[T], error)

	recent [64]atomic.Pointer[reader[T]] // a direct-mapped cache in front of the map below
	known  sync.Map                      // readerKey: *reader[T]

	mu     sync.Mutex // held during a fetch
	misses map[readerKey]failure
}

type readerKey struct {
	backend *backend
	id      schemaID
}

type reader[T any] struct {
	readerKey
	decode Decoder[T]
	err    error // why the schema can't be read
}

// maxMisses limits the cached failures, because damaged records may have any number of unknown ids.
const maxMisses = 4096

// A failure is a cached error, which is returned for a while without a new request.
type failure struct {
	err   error
	until time.Time
}

// failureSince returns the failure of a request with the given start time. The longer the request took, the longer the
// failure is cached, so that a worker spends at most a third of its time waiting for an unresponsive server.
func failureSince(began time.Time, err error) failure {
	return failure{err, time.Now().Add(max(400*time.Millisecond, 2*time.Since(began)))}
}

func (f failure) current() bool { return time.Now().Before(f.until) }

// Decode reads the schema id, and decodes the payload that follows it.
func (rs *Readers[T]) Decode(src []byte) (v T, err error) {
	id, payload, ok := split(src)
	if !ok {
		return v, errNoID
	}
	decode, err := rs.decoder(id)
	if err == nil {
		v, err = decode(payload)
	}
	if err != nil {
		err = fmt.Errorf("%v: %w", id, err)
	}
	return v, err
}

func (rs *Readers[T]) ready(id schemaID) bool {
	_, err := rs.decoder(id)
	return err == nil || !errors.Is(err, schemabinding.ErrUnavailable)
}

func (rs *Readers[T]) decoder(id schemaID) (Decoder[T], error) {
	key := readerKey{rs.client.current.Load(), id}
	slot := &rs.recent[int(byte(id.number)^id.guid[0])%len(rs.recent)]
	r := slot.Load()
	if r == nil || r.readerKey != key {
		var err error
		if r, err = rs.find(key); err != nil {
			return nil, err
		}
		slot.Store(r)
	}
	return r.decode, r.err
}

func (rs *Readers[T]) find(key readerKey) (*reader[T], error) {
	if r, ok := rs.known.Load(key); ok {
		return r.(*reader[T]), nil
	}
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if r, ok := rs.known.Load(key); ok {
		return r.(*reader[T]), nil
	}
	if miss := rs.misses[key]; miss.current() && !key.backend.local {
		return nil, miss.err
	}
	began := time.Now()
	doc, err := key.backend.byID(rs.client.user().Context, key.id, rs.origin.Subject)
	err = whileRunning(err)
	rs.client.recordResult(err)
	if err == nil {
		return rs.learn(key, doc), nil
	}
	if len(rs.misses) >= maxMisses {
		clear(rs.misses)
	}
	rs.misses[key] = failureSince(began, err)
	return nil, err
}

func (rs *Readers[T]) learn(key readerKey, doc *Doc) *reader[T] {
	r := &reader[T]{readerKey: key}
	if r.decode, r.err = rs.open(doc); r.err == nil {
		r.decode = bytesDecoder(doc, r.decode, rs.origin.RawBytes)
	}
	rs.known.Store(key, r)
	return r
}

// check caches the decoder for a version, and returns an error if the version can't be read.
func (rs *Readers[T]) check(b *backend, v version) error {
	if err := rs.learn(readerKey{b, schemaID{number: int64(v.id)}}, v.Doc).err; err != nil {
		return fmt.Errorf("the program can't read version %d: %w", v.number, err)
	}
	return nil
}
