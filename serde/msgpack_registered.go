// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"bytes"
	"reflect"
	"runtime"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

// registered reports whether a program may have given the library its own functions for t, which is no struct. The library
// does not tell. But such a function writes or reads, and is on the stack then.
func registered(t reflect.Type) (foreign bool) {
	defer func() { foreign = recover() != nil || foreign }()
	var s spy
	v := reflect.New(t).Elem()
	err := msgpack.NewEncoder(&s).EncodeValue(v)
	wrote := s.calls
	return err != nil || msgpack.NewDecoder(&s).DecodeValue(v) != nil || wrote == 0 || s.calls == wrote || s.foreign
}

// A spy is a buffer that notes whether code outside the library lies between it and [registered].
type spy struct {
	bytes.Buffer
	calls   int
	foreign bool
}

func (s *spy) WriteByte(c byte) error      { s.look(); return s.Buffer.WriteByte(c) }
func (s *spy) Write(p []byte) (int, error) { s.look(); return s.Buffer.Write(p) }
func (s *spy) ReadByte() (byte, error)     { s.look(); return s.Buffer.ReadByte() }

func (s *spy) look() {
	const ownFrames = 3 // Callers, look and the method
	library, end := reflect.TypeFor[msgpack.Encoder]().PkgPath()+".", reflect.TypeFor[spy]().PkgPath()+".registered"
	stack := make([]uintptr, 32)
	frames := runtime.CallersFrames(stack[:runtime.Callers(ownFrames, stack)])
	f, _ := frames.Next()
	for strings.HasPrefix(f.Function, library) {
		f, _ = frames.Next()
	}
	s.calls, s.foreign = s.calls+1, s.foreign || f.Function != end
}
