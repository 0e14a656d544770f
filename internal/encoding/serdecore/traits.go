// SPDX-License-Identifier: Apache-2.0

package serdecore

import "unsafe"

// funcs identifies the Append and Decode functions of a serde. A program may copy a serde and replace either function,
// which invalidates the serde's [Traits], lossless variant and registry link. Comparing funcs detects that.
type funcs struct{ append, decode unsafe.Pointer }

// funcsOf reads the function values as pointers, since Go cannot compare functions. The code pointers of package
// reflect would not tell two closures of one literal apart. The pointers are never dereferenced.
func funcsOf[T any](s *Serde[T]) funcs {
	return funcs{*(*unsafe.Pointer)(unsafe.Pointer(&s.Append)), *(*unsafe.Pointer)(unsafe.Pointer(&s.Decode))}
}

var stringFuncs, bytesFuncs, borrowedFuncs = funcsOf(&String), funcsOf(&Bytes), funcsOf(new(Borrowed()))

// Traits are the properties of a serde that let the engine skip a call or a copy.
type Traits struct {
	// AppendsVerbatim means that values are strings or byte slices, and that Append writes their bytes unchanged.
	AppendsVerbatim bool
	// DecodesVerbatim means that values are strings or byte slices, and that Decode returns a copy of its input.
	DecodesVerbatim bool
	// Copies means that no decoded value points into the input of Decode.
	Copies bool
	// Borrows means that Decode returns its input without copying: see [Borrowed].
	Borrows bool
}

// Traits returns the traits of u. If a program has supplied Append or Decode, the traits of that function are false.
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

// Borrowed is like [Bytes], but its Decode returns the input without copying. A value is valid only as long as that
// input.
func Borrowed() Serde[[]byte] {
	return Serde[[]byte]{Name: Bytes.Name, Append: appendBytes, Decode: borrowBytes}
}

func borrowBytes(src []byte) ([]byte, error) { return src, nil }
