// SPDX-License-Identifier: Apache-2.0

package serde

import "github.com/millrace/millrace/internal/encoding/serdecore"

// The built-in serdes. Numbers are big-endian and have a fixed width. Where a Java serializer is named, the serde writes the
// same bytes. Do not assign to these variables.
var (
	// String writes the bytes of the string unchanged (StringSerializer). It does not check that they are valid UTF-8.
	String = public(serdecore.String)

	// Bytes writes the slice unchanged (ByteArraySerializer). It has no null: a nil slice is written and read back as an
	// empty slice.
	Bytes = public(serdecore.Bytes)

	// Bool writes one byte, 0 or 1 (BooleanSerializer).
	Bool = public(serdecore.Bool)

	// Int8 writes one byte, in two's complement.
	Int8 = public(serdecore.Int8)
	// Int16 writes 2 bytes (ShortSerializer).
	Int16 = public(serdecore.Int16)
	// Int32 writes 4 bytes (IntegerSerializer).
	Int32 = public(serdecore.Int32)
	// Int64 writes 8 bytes (LongSerializer).
	Int64 = public(serdecore.Int64)
	// Int writes the same 8 bytes as Int64 on every platform. Where int has 32 bits, decoding a number that does not fit
	// is an error.
	Int = public(serdecore.Int)

	// Uint8 writes one byte.
	Uint8 = public(serdecore.Uint8)
	// Uint16 writes 2 bytes.
	Uint16 = public(serdecore.Uint16)
	// Uint32 writes 4 bytes.
	Uint32 = public(serdecore.Uint32)
	// Uint64 writes 8 bytes.
	Uint64 = public(serdecore.Uint64)
	// Uint writes the same 8 bytes as Uint64 on every platform.
	Uint = public(serdecore.Uint)

	// Float32 writes 4 bytes, IEEE 754 (FloatSerializer).
	Float32 = public(serdecore.Float32)
	// Float64 writes 8 bytes, IEEE 754 (DoubleSerializer).
	Float64 = public(serdecore.Float64)

	// UUID writes the 36 characters of the string form in lower case (UUIDSerializer). It reads no other form.
	UUID = public(serdecore.UUID)

	// Time writes an instant exactly, in 12 bytes: the seconds since the Unix epoch as an int64, then the nanoseconds within
	// that second as a uint32. It writes neither the zone nor the monotonic clock reading, so decoded times are in UTC, and
	// times that are Equal have the same bytes. The exception is a value in a store or a repartition topic, which keeps its
	// zone. Java has no matching serde: in a topic that Java programs share, use an int64 of milliseconds.
	Time = public(serdecore.Time)
)
