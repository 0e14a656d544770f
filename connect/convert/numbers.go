// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"strconv"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/jsondoc"
)

// A number is the converter for a fixed-size, big-endian value.
type number struct {
	what   string
	size   int
	format func(bits uint64) []byte
	parse  func(text string) (bits uint64, _ error)
	schemaless
}

func integer(size int) number {
	unused := 64 - 8*size
	return number{
		what: fmt.Sprintf("an integer of %d bits", 8*size), size: size,
		format: func(bits uint64) []byte { return strconv.AppendInt(nil, int64(bits<<unused)>>unused, 10) },
		parse: func(text string) (uint64, error) {
			n, err := strconv.ParseInt(text, 10, 8*size)
			return uint64(n), err
		},
	}
}

func float32s() number {
	return number{
		what: "a float", size: 4,
		format: func(bits uint64) []byte { return jsondoc.Float(float64(math.Float32frombits(uint32(bits))), 32).Data() },
		parse: func(text string) (uint64, error) {
			f, err := strconv.ParseFloat(text, 32)
			return uint64(math.Float32bits(float32(f))), err
		},
	}
}

func float64s() number {
	return number{
		what: "a double", size: 8,
		format: func(bits uint64) []byte { return jsondoc.Float(math.Float64frombits(bits), 64).Data() },
		parse: func(text string) (uint64, error) {
			f, err := strconv.ParseFloat(text, 64)
			return math.Float64bits(f), err
		},
	}
}

func boolean() number {
	return number{
		what: "a boolean", size: 1,
		format: func(bits uint64) []byte { return strconv.AppendBool(nil, bits != 0) },
		parse: func(text string) (uint64, error) {
			if is, err := strconv.ParseBool(text); !is {
				return 0, err
			}
			return 1, nil
		},
	}
}

func (n number) Decoder(_ context.Context, key bool) (connect.Step, error) {
	return plainStep(key, func(data []byte) ([]byte, error) {
		if len(data) != n.size {
			return nil, fmt.Errorf("it has %d bytes, and %s has %d", len(data), n.what, n.size)
		}
		var all [8]byte
		copy(all[8-n.size:], data)
		return n.format(binary.BigEndian.Uint64(all[:])), nil
	}), nil
}

func (n number) Encoder(_ context.Context, key bool) (connect.Step, error) {
	return plainStep(key, func(data []byte) ([]byte, error) {
		bits, err := n.parse(string(jsondoc.Of(data).Text()))
		if err != nil {
			return nil, fmt.Errorf("%.60q is not %s", data, n.what)
		}
		return binary.BigEndian.AppendUint64(nil, bits)[8-n.size:], nil
	}), nil
}
