// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strconv"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/serde"
)

// An Untyped is a [Topic] without its type parameters. It is for the packages of this module, which do not change it.
type Untyped struct {
	Name         string
	Keys, Values serde.Untyped
	Time         EventTime

	keyErr, valueErr error
	pc               uintptr // of the call that made it
}

// Erase returns t without its type parameters. It is for the packages of this module.
func Erase[K, V any](t Topic[K, V]) *Untyped { return t.of.orZero() }

func (t *Untyped) orZero() *Untyped {
	if t == nil {
		return &Untyped{}
	}
	return t
}

func (t *Untyped) clone() *Untyped { return new(*t.orZero()) }

// byType returns a topic whose serdes are found by type.
func byType(name string, key, value serde.Type, pc uintptr) *Untyped {
	t := &Untyped{Name: name, pc: pc}
	if t.Keys, t.keyErr = serde.Find(key, true); key.Reflect() == reflect.TypeFor[NoKey]() {
		t.Keys = readingAnyKey(t.Keys)
	}
	t.findValues(value)
	return t
}

// findValues completes t with the serde that is found for its values.
func (t *Untyped) findValues(value serde.Type) {
	if t.Values, t.valueErr = serde.Find(value, false); t.valueErr == nil { // a type may bring a serde with an upgrade
		t.Values = t.Values.Plain()
		t.valueErr = t.Values.Err
	}
	t.place()
}

// inJSON returns a topic of [JSON].
func inJSON(name string, key, value serde.Type, options []serde.JSONOption, pc uintptr) *Untyped {
	t := &Untyped{Name: name, pc: pc}
	t.Keys, t.keyErr = serde.JSONKeyOf(key)
	t.nullForNoKey()
	return t.withValues(serde.JSONOf(value, options))
}

// place tells serdes with a schema registry the name of the topic.
func (t *Untyped) place() {
	t.Keys, t.Values = t.Keys.At(schemabinding.Place{Topic: t.Name, Key: true}), t.Values.At(schemabinding.Place{Topic: t.Name})
}

func (t *Untyped) withKeys(s serde.Untyped) *Untyped {
	t = t.clone()
	t.Keys = s.At(schemabinding.Place{Topic: t.Name, Key: true})
	t.keyErr = errors.Join(given(t.Keys), storeformat.CheckKeys(t.Keys.Name))
	return t
}

func (t *Untyped) withValues(s serde.Untyped) *Untyped {
	t = t.clone()
	t.Values = s.Plain().At(schemabinding.Place{Topic: t.Name})
	t.valueErr = given(t.Values)
	return t
}

// given checks a serde that the program gave.
func given(s serde.Untyped) error {
	if s.Err != nil || s.Valid() {
		return s.Err
	}
	return errors.New("the serde given is not valid: it needs Name, Append and Decode")
}

// Err is [Topic.Err].
func (t *Untyped) Err() error {
	errs := []error{CheckName(t.Name)}
	if t.keyErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: keys: %w", t.Name, t.keyErr))
	}
	if t.valueErr != nil {
		errs = append(errs, fmt.Errorf("topic %q: values: %w", t.Name, t.valueErr))
	}
	if t.Time.err != nil {
		errs = append(errs, fmt.Errorf("topic %q: %w", t.Name, t.Time.err))
	}
	return errors.Join(errs...)
}

// Site is [Topic.Site].
func (t *Untyped) Site() string {
	if t.pc == 0 {
		return ""
	}
	frame, _ := runtime.CallersFrames([]uintptr{t.pc}).Next()
	return frame.File + ":" + strconv.Itoa(frame.Line)
}
