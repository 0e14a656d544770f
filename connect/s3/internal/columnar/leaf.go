// SPDX-License-Identifier: Apache-2.0

package columnar

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"
)

// leafOf returns the function that appends the values of a Parquet leaf column as JSON, in the formats of package
// change.
func leafOf(t parquet.Type) func(dst []byte, v parquet.Value) []byte {
	switch l := logical(t).(type) {
	case *format.StringType, *format.EnumType:
		return func(dst []byte, v parquet.Value) []byte { return appendText(dst, v.ByteArray()) }
	case *format.JsonType:
		return appendDocument
	case *format.UUIDType:
		return func(dst []byte, v parquet.Value) []byte {
			return strconv.AppendQuote(dst, uuid.UUID(v.ByteArray()).String())
		}
	case *format.DecimalType:
		return func(dst []byte, v parquet.Value) []byte { return appendDecimal(dst, v, int(l.Scale)) }
	case *format.DateType:
		return func(dst []byte, v parquet.Value) []byte {
			return appendTime(dst, time.Unix(whole(v)*secondsPerDay, 0), time.DateOnly)
		}
	case *format.TimeType:
		return func(dst []byte, v parquet.Value) []byte { return appendTime(dst, timeOf(v, l.Unit), timeLayout) }
	case *format.TimestampType:
		layout := timestampLayout
		if l.IsAdjustedToUTC {
			layout = time.RFC3339Nano
		}
		return func(dst []byte, v parquet.Value) []byte { return appendTime(dst, timeOf(v, l.Unit), layout) }
	case *format.Float16Type:
		return appendHalf
	case *format.IntType:
		if !l.IsSigned {
			return appendUnsigned
		}
	}
	if old := t.ConvertedType(); old != nil && *old == deprecated.Interval { // INTERVAL has no logical type
		return appendInterval
	}
	return appendPlain
}

// appendInterval writes months, days and milliseconds as a duration of ISO 8601.
func appendInterval(dst []byte, v parquet.Value) []byte {
	part := func(i int) uint32 { return binary.LittleEndian.Uint32(v.ByteArray()[4*i:]) }
	dst = fmt.Appendf(dst, `"P%dM%dDT`, part(0), part(1))
	return append(strconv.AppendFloat(dst, float64(part(2))/1000, 'f', -1, 64), `S"`...)
}

// appendHalf writes a float of 16 bits: a sign, 5 bits of exponent and 10 of fraction.
func appendHalf(dst []byte, v parquet.Value) []byte {
	bits := binary.LittleEndian.Uint16(v.ByteArray())
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	f := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent == 31 && fraction == 0:
		f = math.Inf(1)
	case exponent == 31:
		f = math.NaN()
	}
	return appendFloat(dst, math.Copysign(f, float64(int16(bits))), 32)
}

func appendPlain(dst []byte, v parquet.Value) []byte {
	switch v.Kind() {
	case parquet.Boolean:
		return strconv.AppendBool(dst, v.Boolean())
	case parquet.Int32, parquet.Int64:
		return strconv.AppendInt(dst, whole(v), 10)
	case parquet.Int96: // a timestamp of Spark or Hive: a Julian day, and nanoseconds within that day
		const unixDay = 2440588
		n := v.Int96()
		return appendTime(dst, time.Unix((int64(n[2])-unixDay)*secondsPerDay, int64(n[1])<<32|int64(n[0])), timestampLayout)
	case parquet.Float:
		return appendFloat(dst, float64(v.Float()), 32)
	case parquet.Double:
		return appendFloat(dst, v.Double(), 64)
	default:
		return appendBase64(dst, v.ByteArray())
	}
}

func whole(v parquet.Value) int64 {
	if v.Kind() == parquet.Int32 {
		return int64(v.Int32())
	}
	return v.Int64()
}

func appendUnsigned(dst []byte, v parquet.Value) []byte {
	if v.Kind() == parquet.Int32 {
		return strconv.AppendUint(dst, uint64(v.Uint32()), 10)
	}
	return strconv.AppendUint(dst, v.Uint64(), 10)
}

func appendBase64(dst, raw []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), raw), '"')
}

// appendText appends a JSON string. Text that is not UTF-8 is written in base64, to keep its bytes.
func appendText(dst, text []byte) []byte {
	if !utf8.Valid(text) {
		return appendBase64(dst, text)
	}
	dst, _ = jsontext.AppendQuote(dst, text) // it is valid
	return dst
}

func appendDocument(dst []byte, v parquet.Value) []byte {
	if out, err := jsontext.AppendFormat(dst, v.ByteArray(), jsontext.PreserveRawStrings(true)); err == nil {
		return out
	}
	return appendText(dst, v.ByteArray())
}

func appendFloat(dst []byte, f float64, bits int) []byte {
	switch size := math.Abs(f); {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	case size != 0 && size < 1e-6 || size >= 1e21:
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

func appendDecimal(dst []byte, v parquet.Value, scale int) []byte {
	var n big.Int
	if kind := v.Kind(); kind == parquet.Int32 || kind == parquet.Int64 {
		n.SetInt64(whole(v))
	} else if raw := v.ByteArray(); n.SetBytes(raw).BitLen() == 8*len(raw) && len(raw) > 0 {
		n.Sub(&n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw)))) // two's complement
	}
	if scale <= 0 || scale > 1000 {
		if dst = n.Append(dst, 10); scale != 0 {
			dst = strconv.AppendInt(append(dst, 'e'), int64(-scale), 10)
		}
		return dst
	}
	if n.Sign() < 0 {
		dst = append(dst, '-')
	}
	digits := n.Abs(&n).String()
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	return append(append(append(dst, digits[:len(digits)-scale]...), '.'), digits[len(digits)-scale:]...)
}

func timeOf(v parquet.Value, unit format.TimeUnit) time.Time {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.UnixMilli(whole(v))
	case *format.MicroSeconds:
		return time.UnixMicro(whole(v))
	}
	return time.Unix(0, whole(v))
}

func appendTime(dst []byte, t time.Time, layout string) []byte {
	return append(t.UTC().AppendFormat(append(dst, '"'), layout), '"')
}
