// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	"fmt"
	"reflect"
	"sync"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/millrace/millrace/internal/encoding/serdecore/quickpack"
)

// packed returns the MessagePack serde of t.
func packed(t Type, key bool) (Untyped, error) {
	p, err := newPacker(t.Reflect(), key)
	if err != nil {
		return Untyped{}, err
	}
	// If the type contains a type with its own unmarshal method, that method may retain a pointer into the decoded
	// value. The field keeps then tells the serde not to reuse the value's memory.
	s := codec{append: p.append, decode: p.decode, keeps: p.shape.methods}.serde(t, p.name)
	if key {
		return s, nil
	}
	return s.Noted(packFormat), nil
}

func (p *packer) decode(at any, src []byte) error {
	switch {
	case src == nil && p.pointer:
		return nil
	case src == nil:
		return fmt.Errorf("%s: %w", p.name, ErrNull)
	}
	err := p.read(src, at)
	if err == nil && p.key {
		err = p.canonical(src, at)
	}
	if err == nil && p.pointer && reflect.ValueOf(at).Elem().IsNil() {
		err = fmt.Errorf("%s: a MessagePack nil, want a struct", p.name)
	}
	return err
}

// A packer encodes and decodes one type as MessagePack. It validates the input of the msgpack library, because the
// library trusts the lengths that it reads and panics on some input.
type packer struct {
	name    string
	key     bool
	pointer bool // the type is a pointer, and nil encodes as a Kafka null
	shape   shape
	plan    func() *quickpack.Plan
}

func newPacker(t reflect.Type, key bool) (*packer, error) {
	if t.Kind() == reflect.Pointer && t.Elem().Kind() != reflect.Struct {
		return nil, errNone(t, "for a value that can be absent, use opt.V[%v]", t.Elem())
	}
	sh, err := shapeOf(t, key)
	if err != nil {
		return nil, err
	}
	p := &packer{name: "msgpack(" + pointee(t).String() + ")", key: key, pointer: t.Kind() == reflect.Pointer, shape: sh}
	if key {
		// Keys are encoded without field names, so the format depends on the struct's layout.
		p.name = "msgpack-key(" + sh.layout + ")"
	}
	if err := p.try(t); err != nil {
		return nil, err
	}
	p.plan = sync.OnceValue(func() *quickpack.Plan { return p.makePlan(t) })
	return p, nil
}

// try encodes and decodes a zero value, to find out early whether the library rejects the type.
func (p *packer) try(t reflect.Type) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = errNone(t, "%v", r)
		}
	}()
	t = pointee(t)
	b, err := p.appendAny(nil, reflect.New(t))
	if err == nil {
		err = p.readWhole(b, reflect.New(t).Interface())
	}
	if err != nil {
		return errNone(t, "%v", err)
	}
	return nil
}

// encoders holds encoders, for appendAny and for canonical.
var encoders = sync.Pool{New: func() any {
	e := &encoder{}
	e.enc = msgpack.NewEncoder(&e.out)
	return e
}}

type encoder struct {
	enc     *msgpack.Encoder
	out     output
	scratch []byte // for canonical
}

// A decoder or a scratch buffer is not reused after an input of more than maxKept bytes, because it would keep that
// much memory.
const maxKept = 64 << 10

// output is what an encoder writes to.
type output struct{ b []byte }

func (o *output) Write(p []byte) (int, error) {
	o.b = append(o.b, p...)
	return len(p), nil
}

func (o *output) WriteByte(c byte) error {
	o.b = append(o.b, c)
	return nil
}

// appendAny encodes v with the library, and appends it to dst.
func (p *packer) appendAny(dst []byte, v reflect.Value) ([]byte, error) {
	e := encoders.Get().(*encoder)
	e.out.b = dst
	b, err := p.encode(e, v)
	if err != nil {
		return dst, err // do not reuse an encoder after an error
	}
	e.out.b = nil
	encoders.Put(e)
	return b, nil
}

// encode appends v to the buffer of e, and returns that buffer.
func (p *packer) encode(e *encoder, v reflect.Value) ([]byte, error) {
	start := len(e.out.b)
	e.enc.Reset(&e.out)
	e.enc.UseCompactInts(true)
	e.enc.UseArrayEncodedStructs(p.key)
	e.enc.SetSortMapKeys(true)
	if err := e.enc.EncodeValue(v); err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	if p.shape.recursive {
		if _, err := skip(e.out.b[start:]); err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
	}
	if p.shape.unsorted {
		if _, err := sortMaps(e.out.b[start:]); err != nil {
			return nil, fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return e.out.b, nil
}

// decoders holds decoders with their input.
var decoders = sync.Pool{New: func() any {
	return &decoder{dec: msgpack.NewDecoder(&input{})}
}}

type decoder struct {
	dec *msgpack.Decoder
	in  input
}

// readWhole decodes all of src into *v with the library.
func (p *packer) readWhole(src []byte, v any) error {
	n, err := skip(src)
	if err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	if n != len(src) {
		hint := ""
		if src[0] == '{' || src[0] == '[' {
			hint = ": it looks like JSON, which topic.JSON reads"
		}
		return fmt.Errorf("%s: %d bytes after the value%s", p.name, len(src)-n, hint)
	}
	return p.run(src, func(d *msgpack.Decoder) error { return d.Decode(v) })
}

// checkRanges returns an error if an integer in src overflows its field in t. The library has already read src.
func (p *packer) checkRanges(src []byte, t reflect.Type) error {
	if _, err := rangesOf(t).check(src); err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

// readAny decodes the first value of src into v with the library, and returns the remaining bytes.
func (p *packer) readAny(src []byte, v reflect.Value) ([]byte, error) {
	n, err := skip(src)
	if err != nil {
		return nil, err
	}
	if err := p.run(src[:n], func(d *msgpack.Decoder) error { return d.DecodeValue(v) }); err != nil {
		return nil, err
	}
	return src[n:], p.checkRanges(src[:n], v.Type())
}

// run calls the given function with a decoder for src, which the caller must have validated with [skip]. It turns
// panics into errors: the library panics on some input, such as a nil where it expects a time, and a type's unmarshal
// methods may panic too.
func (p *packer) run(src []byte, read func(*msgpack.Decoder) error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%s: the decoder panicked: %v", p.name, r)
		}
	}()
	d := decoders.Get().(*decoder)
	d.in = input{src: src, guard: p.shape.maps}
	d.dec.Reset(&d.in)
	if err := read(d.dec); err != nil {
		return fmt.Errorf("%s: %w", p.name, err) // d is in an unknown state, so do not reuse it
	}
	d.in = input{}
	if len(src) <= maxKept {
		decoders.Put(d)
	}
	return nil
}

// canonical returns an error if src differs from this packer's encoding of v. MessagePack allows other encodings, such
// as wider numbers or structs as maps, but with them equal keys would have different bytes.
func (p *packer) canonical(src []byte, v any) error {
	e := encoders.Get().(*encoder)
	b, err := p.append(e.scratch[:0], v)
	if err != nil {
		return err
	}
	same := bytes.Equal(b, src)
	if cap(b) <= maxKept {
		e.scratch = b
	}
	encoders.Put(e)
	if !same {
		return fmt.Errorf("%s: not the canonical encoding of the key", p.name)
	}
	return nil
}
