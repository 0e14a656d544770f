// SPDX-License-Identifier: Apache-2.0

package serde

import "github.com/millrace/millrace/internal/encoding/serdecore"

// Upgrade returns a serde for values of type B in a store that earlier versions of the program filled with values of type A.
// Both types use the encoding that [For] chooses. For other encodings, use [UpgradeWith].
//
//	totals := orders.Aggregate("totals", sum, ktable.Values(serde.Upgrade(func(old TotalV1) Total {
//		return Total{Cents: 100 * old.Euros}
//	})))
//
// The old type may have been renamed: in the example, TotalV1 may have been called Total.
//
// In stores and repartition topics, each new value begins with a 9-byte version marker. A value without the marker is decoded
// as an A and passed to f. A row stays in the old format until it is written again. So f may be called several times for a
// row, on any goroutine, and must be a pure function. Keep the upgrade in the program for as long as the store exists. To add
// the next upgrade, use [Serde.Then].
//
// In an ordinary topic, this serde reads and writes values of B without a marker. The upgrade still applies to the
// stores that hold the topic's records. Keys cannot be upgraded.
func Upgrade[A, B any](f func(A) B) Serde[B] {
	return restore[A](serdecore.Found(serdecore.TypeOf[A]())).Then(f)
}

// Then is like [Upgrade], for old values that s has encoded. s may have upgrades itself:
//
//	serde.Upgrade(toV2).Then(toV3)
func (s Serde[T]) Then[B any](f func(T) B) Serde[B] {
	return restore[B](serdecore.Upgrade(erase(s), onPointers(f), serdecore.TypeOf[B]()))
}

// UpgradeWith is like [Upgrade], with explicit serdes for the old and the new values. If the store has recorded the old
// encoding under a different name, set old.Name to that name.
func UpgradeWith[A, B any](old Serde[A], f func(A) B, now Serde[B]) Serde[B] {
	return restore[B](serdecore.UpgradeWith(erase(old), onPointers(f), erase(now)))
}

// onPointers returns a function that sets *b to f(*a), or nil if f is nil.
func onPointers[A, B any](f func(A) B) func(b, a any) {
	if f == nil {
		return nil
	}
	return func(b, a any) { *b.(*B) = f(*a.(*A)) }
}
