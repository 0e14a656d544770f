// SPDX-License-Identifier: Apache-2.0

package serde

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/storeformat"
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
		return Restore[B](failed(TypeOf[B](), fmt.Errorf("%v brings its own serde: name that with UpgradeWith", reflect.TypeFor[B]())))
	}
	return UpgradeWith(s, f, found[B]())
}

// UpgradeWith is [Upgrade] from values that old has written to values that now writes. If the store knows the old
// encoding by another name than old has, set old.Name to it.
func UpgradeWith[A, B any](old Serde[A], f func(A) B, now Serde[B]) Serde[B] {
	var convert func(b, a any)
	if f != nil {
		convert = func(b, a any) { *b.(*B) = f(*a.(*A)) }
	}
	return Restore[B](upgradeWith(Erase(old), convert, Erase(now)))
}

func upgradeWith(old Untyped, f func(b, a any), now Untyped) Untyped {
	old = old.Stored()
	versions := slices.Concat(old.Encoding(), now.Encoding())
	switch {
	case old.Err != nil || now.Err != nil:
		return failed(now.Type, errors.Join(old.Err, now.Err))
	case !old.Valid() || !now.Valid() || f == nil:
		return failed(now.Type, errors.New("it needs a function and two valid serdes"))
	case now.upgrade != nil:
		return failed(now.Type, errors.New("the new serde has an upgrade itself: earlier upgrades belong to the old one"))
	case len(versions) > storeformat.MaxVersions:
		return failed(now.Type, fmt.Errorf("more than %d versions", storeformat.MaxVersions))
	}
	for _, v := range versions {
		if !v.Listable() {
			return failed(now.Type, fmt.Errorf(`the name %q has " | " or "}}" in it, or ends with "}"`, v.Name))
		}
	}
	version := byte(len(versions))
	u := &upgrade{versions: versions, plain: now}
	u.plain.upgrade = u
	u.stored = u.marked(old, f, now)
	u.stored.twin = &twin{of: u.stored.funcs, other: func() Untyped { return u.marked(old.Lossless(), f, now.Lossless()) }}
	if old.linked != nil || now.linked != nil {
		at := func(p schemabinding.Place) Untyped { return upgradeWith(old.At(p), f, now.At(p.Upgraded(version))) }
		u.stored = u.stored.link(now.Link(), at)
		u.plain = u.plain.link(now.Link(), func(p schemabinding.Place) Untyped { return at(p).Plain() })
	}
	return u.stored
}

// marked returns the serde that writes values of now behind the mark of their version, and upgrades those of old.
func (u *upgrade) marked(old Untyped, f func(b, a any), now Untyped) Untyped {
	version, olds := byte(len(u.versions)), &sync.Pool{New: old.Type.New}
	s := codec{
		append: func(dst []byte, p any) ([]byte, error) { return now.Append(append(append(dst, mark...), version), p) },
		decode: func(p any, src []byte) error {
			switch has := versionOf(src); {
			case has == version:
				return now.Decode(p, src[len(mark)+1:])
			case has > version:
				return fmt.Errorf("%s: a later program has written the value: it has version %d, and this one knows %d", now.Name, has, version)
			case src == nil && now.Nullable():
				return now.Decode(p, nil)
			}
			was := olds.Get()
			err := upgraded(p, was, src, &old, f, &now)
			old.Type.Clear(was)
			if olds.Put(was); err != nil {
				return fmt.Errorf("upgrade to %s: %w", now.Name, err)
			}
			return nil
		},
	}.serde(now.Type, u.versions.Name())
	s.isNull, s.Err, s.upgrade = now.isNull, now.Err, u
	return s
}

// An upgrade holds the two serdes of a type with earlier versions.
type upgrade struct {
	versions      storeformat.Encoding
	stored, plain Untyped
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

// upgraded reads an old value into *was, and sets *p to what f makes of it.
func upgraded(p, was any, src []byte, old *Untyped, f func(b, a any), now *Untyped) (err error) {
	if err := old.Decode(was, src); err != nil {
		return err
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("the function panicked: %v", r)
		}
	}()
	if f(p, was); now.IsNull(p) {
		return errors.New("the function returned a null: an upgrade can't delete a row")
	}
	return nil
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
func failed(t Type, err error) Untyped {
	err = fmt.Errorf("serde: upgrade: %w", err)
	s := codec{
		append: func(dst []byte, _ any) ([]byte, error) { return dst, err },
		decode: func(any, []byte) error { return err },
	}.serde(t, "upgrade")
	s.isNull, s.Err = nil, err
	return s
}

// Plain returns u as topics use it: without the marks and the earlier versions of an [Upgrade], and without
// the notes of [Lossless].
func (u Untyped) Plain() Untyped {
	switch {
	case storeformat.Upgrades(u.Name) == 0:
		return u.variant(false)
	case u.upgrade == nil || u.Name != u.upgrade.stored.Name:
		return failed(u.Type, fmt.Errorf("%s would put marks into a topic: wrap the old and the new serde, and give those to UpgradeWith", u.Name))
	}
	return u.upgrade.plain
}

// Stored returns u as stores use it. It undoes [Untyped.Plain].
func (u Untyped) Stored() Untyped {
	if u.upgrade != nil && u.Name == u.upgrade.plain.Name {
		return u.upgrade.stored
	}
	return u
}

// Encoding returns the versions of u.
func (u Untyped) Encoding() storeformat.Encoding {
	if u.upgrade != nil && u.Name == u.upgrade.stored.Name {
		return u.upgrade.versions
	}
	if u.Type == nil {
		return storeformat.Encoding{{Name: u.Name}}
	}
	return storeformat.Encoding{{Name: u.Name, Type: u.Type.Reflect()}}
}
