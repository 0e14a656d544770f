// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/storeformat"
)

// Upgrade implements serde.Serde.Then. It calls [UpgradeWith], with the default serde of t as the new serde.
func Upgrade(old Untyped, f func(b, a any), t Type) Untyped {
	if _, own := receiver(t.Reflect()).(provider); own { // Find would call its Serde method, which may be our caller
		return failed(t, fmt.Errorf("%v provides its own serde: pass that serde to UpgradeWith", t.Reflect()))
	}
	return UpgradeWith(old, f, Found(t))
}

// Found returns the serde that [Find] returns for values of t, with the error in its field Err.
func Found(t Type) Untyped {
	s, err := Find(t, false)
	if err != nil {
		s.Type, s.Err = t, err
	}
	return s
}

// UpgradeWith implements serde.UpgradeWith. The function f converts the old value *a to the new value *b.
func UpgradeWith(old Untyped, f func(b, a any), now Untyped) Untyped {
	old = old.Stored()
	versions := slices.Concat(old.Encoding(), now.Encoding())
	switch {
	case old.Err != nil || now.Err != nil:
		return failed(now.Type, errors.Join(old.Err, now.Err))
	case !old.Valid() || !now.Valid() || f == nil:
		return failed(now.Type, errors.New("it needs a function and two valid serdes"))
	case now.upgrade != nil:
		return failed(now.Type, errors.New("the new serde already has an upgrade: put earlier upgrades into the old serde"))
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
		at := func(p schemabinding.Place) Untyped { return UpgradeWith(old.At(p), f, now.At(p.Upgraded(version))) }
		u.stored = u.stored.Linked(now.Link(), at)
		u.plain = u.plain.Linked(now.Link(), func(p schemabinding.Place) Untyped { return at(p).Plain() })
	}
	return u.stored
}

// marked returns a serde that encodes values with the new serde, and prefixes each with [mark] and its version. It
// decodes earlier versions with the old serde, and converts them with f.
func (u *upgrade) marked(old Untyped, f func(b, a any), now Untyped) Untyped {
	version, olds := byte(len(u.versions)), &sync.Pool{New: old.Type.New}
	s := codec{
		append: func(dst []byte, p any) ([]byte, error) { return now.Append(append(append(dst, mark...), version), p) },
		decode: func(p any, src []byte) error {
			switch has := versionOf(src); {
			case has == version:
				return now.Decode(p, src[len(mark)+1:])
			case has > version:
				return fmt.Errorf("%s: the value was written by a newer program: it has version %d, but this program supports only up to %d", now.Name, has, version)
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

// An upgrade holds the two serdes of a type with earlier versions: one for stores, which writes version marks, and a
// plain one for topics.
type upgrade struct {
	versions      storeformat.Encoding
	stored, plain Untyped
}

// An upgraded value begins with mark and then its version number. An unmarked value cannot be mistaken for one: no
// MessagePack, JSON, protobuf or UTF-8 begins with these bytes, and an encoded number is too short.
const mark = "\xc1\xf5\xed\xf2\xf5\xf0\xe7\xf2"

func versionOf(src []byte) byte {
	if len(src) > len(mark) && string(src[:len(mark)]) == mark {
		return src[len(mark)]
	}
	return 1
}

// upgraded decodes an old value into *was, and sets *p to the result of f.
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

// Plain returns the variant of u for topics: without the version marks and earlier versions of an [Upgrade], and
// without the notes of [Untyped.Lossless].
func (u Untyped) Plain() Untyped {
	switch {
	case storeformat.Upgrades(u.Name) == 0:
		return u.variant(false)
	case u.upgrade == nil || u.Name != u.upgrade.stored.Name:
		return failed(u.Type, fmt.Errorf("%s would write version markers to a topic: wrap the old and the new serde separately, and pass the results to UpgradeWith", u.Name))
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
