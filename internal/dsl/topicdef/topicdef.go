// SPDX-License-Identifier: Apache-2.0

// Package topicdef holds the definition of a topic.Topic without its type parameters, for the DSL and the engine.
package topicdef

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strconv"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// An Untyped is the definition of a topic. It does not change once a topic.Topic refers to it.
type Untyped struct {
	Name             string
	Keys, Values     serdecore.Untyped
	KeyErr, ValueErr error // why Keys or Values is unusable
	Time             EventTime
	PC               uintptr // of the call that declared the topic: see [Caller]
}

// EventTime declares how the records of a topic get their event time. The zero value declares nothing.
type EventTime struct {
	Declared bool
	Field    func(value any) time.Time // takes a pointer to the value; nil: use the record's timestamp
	FieldID  uintptr                   // identifies the user's function, so that several sources can be checked for agreement
	Invalid  error                     // why the declaration is unusable
}

// A Ref is the underlying type of topic.Topic.
type Ref struct {
	def *Untyped // nil in the zero Topic
}

// Ref returns a reference to t.
func (t *Untyped) Ref() Ref { return Ref{t} }

// Erase returns the definition of a topic.Topic. The caller must not change it.
func Erase[T ~struct{ def *Untyped }](t T) *Untyped { return Ref(t).Definition() }

// Definition returns the definition that r refers to, or an empty one.
func (r Ref) Definition() *Untyped {
	if r.def == nil {
		return &Untyped{}
	}
	return r.def
}

// FindValues sets Values to the default serde of a type. It is for a definition that is still being built.
func (t *Untyped) FindValues(value serdecore.Type) {
	if t.Values, t.ValueErr = serdecore.Find(value, false); t.ValueErr == nil { // a type may provide a serde with an upgrade
		t.Values = t.Values.Plain()
		t.ValueErr = t.Values.Err
	}
	t.bindSerdes()
}

// bindSerdes passes the name of the topic to serdes that use a schema registry.
func (t *Untyped) bindSerdes() {
	t.Keys, t.Values = t.Keys.At(schemabinding.Place{Topic: t.Name, Key: true}), t.Values.At(schemabinding.Place{Topic: t.Name})
}

// WithName returns a copy of t with another name.
func (t *Untyped) WithName(name string) *Untyped {
	t = new(*t)
	t.Name = name
	t.bindSerdes()
	return t
}

// WithKeys returns a copy of t with another key serde.
func (t *Untyped) WithKeys(s serdecore.Untyped) *Untyped {
	t = new(*t)
	t.Keys = s.At(schemabinding.Place{Topic: t.Name, Key: true})
	t.KeyErr = errors.Join(checkSerde(t.Keys), storeformat.CheckKeys(t.Keys.Name))
	return t
}

// WithValues returns a copy of t with another value serde.
func (t *Untyped) WithValues(s serdecore.Untyped) *Untyped {
	t = new(*t)
	t.Values = s.Plain().At(schemabinding.Place{Topic: t.Name})
	t.ValueErr = checkSerde(t.Values)
	return t
}

// checkSerde checks a serde that the user has passed.
func checkSerde(s serdecore.Untyped) error {
	if s.Err != nil || s.Valid() {
		return s.Err
	}
	return errors.New("the serde given is not valid: it needs Name, Append and Decode")
}

// WithTime returns a copy of t with a declared event time. The argument typed is the user's function, and field is an
// untyped wrapper of it. If both are nil, the event time is the record's timestamp.
func (t *Untyped) WithTime(typed any, field func(any) time.Time) *Untyped {
	t = new(*t)
	switch t.Time = (EventTime{Declared: true}); {
	case typed == nil:
	case reflect.ValueOf(typed).IsNil():
		t.Time.Invalid = errors.New("the function given to Time is nil")
	default:
		t.Time.Field, t.Time.FieldID = field, reflect.ValueOf(typed).Pointer()
	}
	return t
}

// Err is topic.Topic.Err.
func (t *Untyped) Err() error {
	errs := []error{CheckName(t.Name)}
	if t.KeyErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: keys: %w", t.Name, t.KeyErr))
	}
	if t.ValueErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: values: %w", t.Name, t.ValueErr))
	}
	if t.Time.Invalid != nil {
		errs = append(errs, fmt.Errorf("topic %q: %w", t.Name, t.Time.Invalid))
	}
	return errors.Join(errs...)
}

// Caller returns the program counter of the call to the function that calls Caller.
func Caller() uintptr {
	var pcs [1]uintptr
	runtime.Callers(3, pcs[:])
	return pcs[0]
}

// WithPC returns a copy of t that was declared at pc.
func (t *Untyped) WithPC(pc uintptr) *Untyped {
	t = new(*t)
	t.PC = pc
	return t
}

// Site returns where the topic was declared, as "file:line". It is empty for the zero topic.
func (t *Untyped) Site() string {
	if t.PC == 0 {
		return ""
	}
	frame, _ := runtime.CallersFrames([]uintptr{t.PC}).Next()
	return frame.File + ":" + strconv.Itoa(frame.Line)
}
