// SPDX-License-Identifier: Apache-2.0

package serdecore

// The typed functions of package serde, which tests inside this package cannot import.

func For[T any]() (Serde[T], error) {
	u, err := Find(TypeOf[T](), false)
	return Restore[T](u), err
}

func ForKey[T any]() (Serde[T], error) {
	u, err := Find(TypeOf[T](), true)
	return Restore[T](u), err
}

func JSON[T any]() Serde[T] { return Restore[T](JSONOf(TypeOf[T](), false)) }

func (s Serde[T]) Encode(v T) ([]byte, error) { return new(Erase(TypeOf[T](), s)).Encode(&v) }
