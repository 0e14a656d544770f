// SPDX-License-Identifier: Apache-2.0

package serdecore

import "unsafe"

// funcs identifies the two functions of a serde. A program may copy a serde and replace either, so whatever this package
// knows about a serde holds only while its funcs are the same: its [Traits], its lossless variant, its link to a registry.
type funcs struct{ append, decode unsafe.Pointer }

// funcsOf reads the function values as pointers, since Go cannot compare them. The code pointers of package reflect would
// not tell two closures of one literal apart. The pointers are only compared.
func funcsOf[T any](s *Serde[T]) funcs {
	return funcs{*(*unsafe.Pointer)(unsafe.Pointer(&s.Append)), *(*unsafe.Pointer)(unsafe.Pointer(&s.Decode))}
}

var stringFuncs, bytesFuncs, borrowedFuncs = funcsOf(&String), funcsOf(&Bytes), funcsOf(new(Borrowed()))

// Traits are the properties of a serde that let the engine skip a call or a copy.
type Traits struct {
	// AppendsVerbatim says that values are strings or byte slices, and that Append writes their bytes unchanged.
	AppendsVerbatim bool
	// DecodesVerbatim says that values are strings or byte slices, and that Decode returns a copy of its input.
	DecodesVerbatim bool
	// Copies says that no decoded value points into the input of Decode.
	Copies bool
	// Borrows says that Decode is that of [Borrowed].
	Borrows bool
}

// Traits returns the traits of u. A function that a program has supplied has none.
func (u Untyped) Traits() Traits {
	f, nullable, copies := u.funcs, u.Nullable(), u.twin != nil && u.twin.copies && u.funcs == u.twin.of
	decodes := f.decode == stringFuncs.decode || f.decode == bytesFuncs.decode
	return Traits{
		AppendsVerbatim: !nullable && (f.append == stringFuncs.append || f.append == bytesFuncs.append),
		DecodesVerbatim: !nullable && decodes,
		Copies:          copies || decodes,
		Borrows:         f.decode == borrowedFuncs.decode,
	}
}

// Borrowed returns [Bytes] with a Decode that returns its input, so a value is valid only as long as that.
func Borrowed() Serde[[]byte] {
	return Serde[[]byte]{Name: Bytes.Name, Append: appendBytes, Decode: borrowBytes}
}

func borrowBytes(src []byte) ([]byte, error) { return src, nil }
