// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/millrace/millrace/internal/form"
	"github.com/millrace/millrace/internal/remote"
)

// Upgrade returns the serde for values of B in a store that earlier versions of the program have filled with values
// of A. Both are encoded as [For] finds it; [UpgradeWith] takes other encodings.
//
//	totals := orders.Aggregate("totals", sum, ktable.Values(serde.Upgrade(func(old TotalV1) Total {
//		return Total{Cents: 100 * old.Euros}
//	})))
//
// The type A may have had the name of B until now. Stores and repartition topics get a mark of 9 bytes before each new
// value, and a value without it is read as an A and given to f. A row keeps its old form until it is set again. So f
// may see it several times, on any goroutine, and must depend on nothing else; and the upgrade stays in the program
// for as long as the store does. [Serde.Then] adds the next one.
//
// A topic that is given the serde reads and writes plain values of B, and hands the upgrade on to the stores of its
// records. Keys have no upgrades.
func Upgrade[A, B any](f func(A) B) Serde[B] { return found[A]().Then(f) }

// Then is [Upgrade] from values that s has written. s may have upgrades itself:
//
//	serde.Upgrade(toV2).Then(toV3)
func (s Serde[T]) Then[B any](f func(T) B) Serde[B] {
	if _, own := receiver(reflect.TypeFor[B]()).(Provider); own { // its method may be the caller
		return failed[B](fmt.Errorf("%v brings its own serde: name that with UpgradeWith", reflect.TypeFor[B]()))
	}
	return UpgradeWith(s, f, found[B]())
}

// UpgradeWith is [Upgrade] from values that old has written to values that now writes. If the store knows the old
// encoding by another name than old has, set old.Name to it.
func UpgradeWith[A, B any](old Serde[A], f func(A) B, now Serde[B]) Serde[B] {
	old = Stored(old)
	versions := slices.Concat(EncodingOf(old), EncodingOf(now))
	switch {
	case old.Err != nil || now.Err != nil:
		return failed[B](errors.Join(old.Err, now.Err))
	case !old.Valid() || !now.Valid() || f == nil:
		return failed[B](errors.New("it needs a function and two valid serdes"))
	case now.upgrade != nil:
		return failed[B](errors.New("the new serde has an upgrade itself: earlier upgrades belong to the old one"))
	case len(versions) > form.MaxVersions:
		return failed[B](fmt.Errorf("more than %d versions", form.MaxVersions))
	}
	for _, v := range versions {
		if !v.Listable() {
			return failed[B](fmt.Errorf(`the name %q has " | " or "}}" in it, or ends with "}"`, v.Name))
		}
	}
	version := byte(len(versions))
	u := &upgrade[B]{versions: versions, plain: now}
	u.plain.upgrade = u
	u.stored = marked(u, old, f, now)
	u.stored.twin = &twin[B]{of: u.stored, other: func() Serde[B] { return marked(u, Lossless(old), f, Lossless(now)) }}
	if old.linked != nil || now.linked != nil {
		at := func(p remote.Place) Serde[B] { return UpgradeWith(At(old, p), f, At(now, p.Upgraded(version))) }
		u.stored = Linked(u.stored, LinkOf(now), at)
		u.plain = Linked(u.plain, LinkOf(now), func(p remote.Place) Serde[B] { return Plain(at(p)) })
	}
	return u.stored
}

// marked returns the serde that writes values of now behind the mark of their version, and upgrades those of old.
func marked[A, B any](u *upgrade[B], old Serde[A], f func(A) B, now Serde[B]) Serde[B] {
	version := byte(len(u.versions))
	return Serde[B]{
		Name: u.versions.Name(), IsNull: now.IsNull, Err: now.Err, upgrade: u,
		Append: func(dst []byte, v B) ([]byte, error) { return now.Append(append(append(dst, mark...), version), v) },
		Decode: func(src []byte) (v B, err error) {
			switch has := versionOf(src); {
			case has == version:
				return now.Decode(src[len(mark)+1:])
			case has > version:
				return v, fmt.Errorf("%s: a later program has written the value: it has version %d, and this one knows %d", now.Name, has, version)
			case src == nil && now.IsNull != nil:
				return now.Decode(nil)
			}
			if v, err = upgraded(src, old.Decode, f, now.IsNull); err != nil {
				err = fmt.Errorf("upgrade to %s: %w", now.Name, err)
			}
			return v, err
		},
	}
}

// An upgrade holds the two serdes of a type with earlier versions.
type upgrade[T any] struct {
	versions      form.Encoding
	stored, plain Serde[T]
}

// mark and the number of the version stand before a value. No MessagePack, JSON, protobuf or UTF-8 begins so, and the
// two are longer than any number.
const mark = "\xc1\xf5\xed\xf2\xf5\xf0\xe7\xf2"

func versionOf(src []byte) byte {
	if len(src) > len(mark) && string(src[:len(mark)]) == mark {
		return src[len(mark)]
	}
	return 1
}

// upgraded reads an old value and returns what f makes of it.
func upgraded[A, B any](src []byte, decode func([]byte) (A, error), f func(A) B, isNull func(B) bool) (v B, err error) {
	old, err := decode(src)
	if err != nil {
		return v, err
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the function panicked: %v", r)
		}
	}()
	if v = f(old); isNull != nil && isNull(v) {
		err = errors.New("the function returned a null: an upgrade can't delete a row")
	}
	return v, err
}

// found is For with its error in the serde.
func found[T any]() Serde[T] {
	s, err := For[T]()
	if err != nil {
		s.Err = err
	}
	return s
}

// failed returns the serde of an upgrade that can't be made.
func failed[T any](err error) Serde[T] {
	err = fmt.Errorf("serde: upgrade: %w", err)
	return Serde[T]{
		Name: "upgrade", Err: err,
		Append: func(dst []byte, _ T) ([]byte, error) { return dst, err },
		Decode: func([]byte) (v T, _ error) { return v, err },
	}
}

// Plain returns s as topics use it: without the marks and the earlier versions of an [Upgrade], and without
// the notes of [Lossless].
func Plain[T any](s Serde[T]) Serde[T] {
	switch {
	case form.Upgrades(s.Name) == 0:
		return variant(s, false)
	case s.upgrade == nil || s.Name != s.upgrade.stored.Name:
		return failed[T](fmt.Errorf("%s would put marks into a topic: wrap the old and the new serde, and give those to UpgradeWith", s.Name))
	}
	return s.upgrade.plain
}

// Stored returns s as stores use it. It undoes [Plain].
func Stored[T any](s Serde[T]) Serde[T] {
	if s.upgrade != nil && s.Name == s.upgrade.plain.Name {
		return s.upgrade.stored
	}
	return s
}

// EncodingOf returns the versions of s, for the packages of this module.
func EncodingOf[T any](s Serde[T]) form.Encoding {
	if s.upgrade != nil && s.Name == s.upgrade.stored.Name {
		return s.upgrade.versions
	}
	return form.Encoding{{Name: s.Name, Type: reflect.TypeFor[T]()}}
}
