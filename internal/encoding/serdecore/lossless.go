// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/millrace/millrace/internal/encoding/lossless"
)

// A twin links the two variants of a serde. The plain variant writes the bytes that other programs read. The lossless
// variant also writes the details that those bytes lose, such as time zones.
type twin struct {
	of       funcs // this variant's original functions, to detect that a program has replaced them
	lossless bool  // this variant is the lossless one
	other    func() Untyped
	copies   bool // neither variant's decoded values point into the input
}

// Lossless returns the variant of u for stores and repartition topics. It also encodes the information that u loses,
// such as time zones, and can still decode the output of u. If a part of the type cannot be stored, Err names that
// part.
func (u Untyped) Lossless() Untyped { return u.variant(true) }

func (u Untyped) variant(lossless bool) Untyped {
	if u.twin == nil || u.twin.lossless == lossless || u.Err != nil || u.funcs != u.twin.of {
		return u
	}
	was, other := u, u.twin.other()
	u.append, u.decode, u.funcs, u.codec, u.Err = other.append, other.decode, other.funcs, other.codec, other.Err
	if u.linked != nil {
		u.linked = &linked{u.linked.link, u.linked.at, u.linked.name, u.funcs}
	}
	u.twin = &twin{u.funcs, lossless, func() Untyped { return was }, u.twin.copies}
	return u
}

// Noted returns u with a lossless variant. That variant prefixes the output of u with notes, which hold the information
// that u loses.
func (u Untyped) Noted(format *lossless.Format) Untyped {
	plain := u
	u.twin = &twin{of: plain.funcs, copies: true, other: func() Untyped {
		c := &notedCodec{name: plain.Name, plain: cmp.Or(plain.ownCodec(), &codec{append: plain.Append, decode: plain.Decode})}
		var err error
		c.plan, err = planNotes(plain.Type.Reflect(), format)
		s := codec{append: c.append, decode: c.decode, keeps: c.plain.keeps}.serde(plain.Type, plain.Name)
		s.Err = err
		return s
	}}
	return u
}

func planNotes(t reflect.Type, format *lossless.Format) (*lossless.Plan, error) {
	plan, err := lossless.For(t, format)
	if err != nil {
		return nil, fmt.Errorf("serde: %w that keeps all of %v in a store or a repartition topic: %w", ErrNone, t, err)
	}
	return plan, nil
}

// notedCodec writes and reads values with their notes.
type notedCodec struct {
	name  string
	plain *codec
	plan  *lossless.Plan // nil: the type needs no notes, though an earlier version of it may have had some
}

func (c *notedCodec) append(dst []byte, p any) (noted []byte, err error) {
	if noted = dst; c.plan != nil {
		if noted, err = c.plan.Append(dst, p); err != nil {
			return dst, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	if noted, err = c.plain.append(noted, p); err != nil {
		return dst, err
	}
	return noted, nil
}

func (c *notedCodec) decode(p any, src []byte) error {
	notes, src, err := lossless.Cut(src)
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	if err := c.plain.decode(p, src); err != nil || notes == nil || c.plan == nil {
		return err
	}
	if err := c.plan.Restore(notes, p); err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}
