// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	"reflect"
	"runtime"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

// registered reports whether the program may have registered its own functions for t with the msgpack library. The
// library has no API to ask this. So this function encodes and decodes a zero value, and inspects the call stack when
// the first byte is written or read. A frame from outside the library is such a function. Later bytes prove nothing,
// because a field of t may have registered functions too.
func registered(t reflect.Type) (foreign bool) {
	var out, in spy
	defer func() {
		_ = recover() // a field's methods may panic on a zero value
		foreign = !out.byLibrary || !in.byLibrary
	}()
	v := reflect.New(t).Elem()
	if msgpack.NewEncoder(&out).EncodeValue(v) == nil {
		in.Buffer = out.Buffer
		_ = msgpack.NewDecoder(&in).DecodeValue(v)
	}
	return
}

// A spy is a buffer that inspects the call stack at its first call. It records whether all frames between that call and
// [registered] belong to the library.
type spy struct {
	bytes.Buffer
	called, byLibrary bool
}

func (s *spy) WriteByte(c byte) error      { s.look(); return s.Buffer.WriteByte(c) }
func (s *spy) Write(p []byte) (int, error) { s.look(); return s.Buffer.Write(p) }
func (s *spy) ReadByte() (byte, error)     { s.look(); return s.Buffer.ReadByte() }

func (s *spy) look() {
	if s.called {
		return
	}
	const ownFrames = 3 // Callers, look and the method
	library, end := reflect.TypeFor[msgpack.Encoder]().PkgPath()+".", reflect.TypeFor[spy]().PkgPath()+".registered"
	stack := make([]uintptr, 32)
	frames := runtime.CallersFrames(stack[:runtime.Callers(ownFrames, stack)])
	f, _ := frames.Next()
	for strings.HasPrefix(f.Function, library) {
		f, _ = frames.Next()
	}
	s.called, s.byLibrary = true, f.Function == end
}
