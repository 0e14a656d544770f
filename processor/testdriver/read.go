// SPDX-License-Identifier: Apache-2.0

package testdriver

import (
	"fmt"

	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The methods that a test calls for each record call TB.Helper only before they fail, because it walks the stack.

// ReadBytes returns the next record of a topic in encoded form, or false if there is none. All Read methods share one
// position per topic, so each record is returned once.
func (d *Driver) ReadBytes(out string) (processor.Record[[]byte, []byte], bool) {
	r, ok, err := d.next(out)
	if err != nil {
		d.tb.Helper()
		d.tb.Fatalf("%v", err)
	}
	return r, ok
}

// Read returns the next record of a topic, or false if there is none. A null that K or V cannot represent ends the
// test. To read tombstones, use a topic with opt.V values.
func (d *Driver) Read[K, V any](out topic.Topic[K, V]) (r processor.Record[K, V], ok bool) {
	b, ok, err := d.next(out.Name())
	if ok {
		r, err = decode(out, b)
	}
	if err != nil {
		d.tb.Helper()
		d.tb.Fatalf("%v", err)
	}
	return r, ok
}

// ReadAll returns all unread records of a topic.
func (d *Driver) ReadAll[K, V any](out topic.Topic[K, V]) []processor.Record[K, V] {
	d.tb.Helper()
	var all []processor.Record[K, V]
	for r, ok := d.Read(out); ok; r, ok = d.Read(out) {
		all = append(all, r)
	}
	return all
}

// next takes the first unread record of a topic.
func (d *Driver) next(out string) (_ processor.Record[[]byte, []byte], ok bool, _ error) {
	if err := d.pause(); err != nil {
		return processor.Record[[]byte, []byte]{}, false, fmt.Errorf("pause: %w", err)
	}
	l := d.log(out)
	if l.read == len(l.records) {
		return processor.Record[[]byte, []byte]{}, false, nil
	}
	r := l.records[l.read]
	l.read++
	return processor.Record[[]byte, []byte]{Key: r.Key, Value: r.Value, Timestamp: r.Timestamp, Headers: r.Headers}, true, nil
}

func decode[K, V any](out topic.Topic[K, V], b processor.Record[[]byte, []byte]) (r processor.Record[K, V], err error) {
	keys, values := out.KeySerde(), out.ValueSerde()
	if b.Key == nil && !keys.Nullable() || b.Value == nil && !values.Nullable() {
		return r, fmt.Errorf("read %q: got a null: use a topic of opt.V to read nulls", out.Name())
	}
	r.Timestamp, r.Headers = b.Timestamp, b.Headers
	if r.Key, err = keys.Decode(b.Key); err != nil {
		return r, fmt.Errorf("decode a key of %s: %w", out.Name(), err)
	}
	if r.Value, err = values.Decode(b.Value); err != nil {
		return r, fmt.Errorf("decode a value of %s: %w", out.Name(), err)
	}
	return r, nil
}
