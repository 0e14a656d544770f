// SPDX-License-Identifier: Apache-2.0

package serdecore

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// maxDepth limits the nesting of MessagePack values, when encoding and decoding. The msgpack library recurses, and a
// stack overflow would crash the process.
const maxDepth = 1000

var (
	errShort = errors.New("MessagePack value is cut short")
	errDeep  = fmt.Errorf("MessagePack value is nested more than %d deep", maxDepth)
)

// An item is the header of a MessagePack value, plus its payload unless it is an array or a map.
type item struct {
	size    int  // bytes of header and payload
	values  int  // number of child values that follow
	isMap   bool // the children are key-value pairs
	payload int  // offset of an extension's payload, or 0
}

// next parses the item at the start of src. It returns an error if the item extends past src, or declares more children
// than src has bytes left.
func next(src []byte) (item, error) {
	if len(src) == 0 {
		return item{}, errShort
	}
	c := src[0]
	switch {
	case msgpcode.IsFixedNum(c), c == msgpcode.Nil, c == msgpcode.False, c == msgpcode.True:
		return item{size: 1}, nil
	case msgpcode.IsFixedString(c):
		return sized(src, 1, uint64(c&msgpcode.FixedStrMask))
	case msgpcode.IsFixedArray(c):
		return holding(src, 1, uint64(c&msgpcode.FixedArrayMask), false)
	case msgpcode.IsFixedMap(c):
		return holding(src, 1, uint64(c&msgpcode.FixedMapMask), true)
	}
	return wide(src, c)
}

// wide does the work of [next] for the type codes that do not embed a value or a length.
func wide(src []byte, c byte) (item, error) {
	switch c {
	case msgpcode.Uint8, msgpcode.Int8:
		return sized(src, 1, 1)
	case msgpcode.Uint16, msgpcode.Int16:
		return sized(src, 1, 2)
	case msgpcode.Uint32, msgpcode.Int32, msgpcode.Float:
		return sized(src, 1, 4)
	case msgpcode.Uint64, msgpcode.Int64, msgpcode.Double:
		return sized(src, 1, 8)
	case msgpcode.Str8, msgpcode.Bin8:
		return counted(src, 1, sized)
	case msgpcode.Str16, msgpcode.Bin16:
		return counted(src, 2, sized)
	case msgpcode.Str32, msgpcode.Bin32:
		return counted(src, 4, sized)
	case msgpcode.Array16:
		return counted(src, 2, array)
	case msgpcode.Array32:
		return counted(src, 4, array)
	case msgpcode.Map16:
		return counted(src, 2, mapping)
	case msgpcode.Map32:
		return counted(src, 4, mapping)
	case msgpcode.FixExt1, msgpcode.FixExt2, msgpcode.FixExt4, msgpcode.FixExt8, msgpcode.FixExt16:
		return extension(src, 1, 1<<(c-msgpcode.FixExt1))
	case msgpcode.Ext8:
		return counted(src, 1, extension)
	case msgpcode.Ext16:
		return counted(src, 2, extension)
	case msgpcode.Ext32:
		return counted(src, 4, extension)
	}
	return item{}, fmt.Errorf("MessagePack has no code %#02x", c)
}

// counted reads the length that follows the type code, a number of the given width in bytes. It passes the header's
// size and that length to the callback.
func counted(src []byte, width int, then func(src []byte, head int, n uint64) (item, error)) (item, error) {
	if len(src) < 1+width {
		return item{}, errShort
	}
	var wide [8]byte
	copy(wide[8-width:], src[1:1+width])
	return then(src, 1+width, binary.BigEndian.Uint64(wide[:]))
}

func sized(src []byte, head int, n uint64) (item, error) {
	if n > uint64(len(src)) || head+int(n) > len(src) {
		return item{}, errShort
	}
	return item{size: head + int(n)}, nil
}

func extension(src []byte, head int, n uint64) (item, error) {
	it, err := sized(src, head+1, n)
	it.payload = head + 1
	return it, err
}

func array(src []byte, head int, n uint64) (item, error) { return holding(src, head, n, false) }

func mapping(src []byte, head int, n uint64) (item, error) { return holding(src, head, n, true) }

func holding(src []byte, head int, n uint64, isMap bool) (item, error) {
	if isMap {
		n *= 2
	}
	if n > uint64(len(src)-head) {
		return item{}, errShort
	}
	return item{size: head, values: int(n), isMap: isMap}, nil
}

// skip returns the length of the value at the start of src, or an error if that value is incomplete. If it succeeds,
// every length inside the value is valid.
func skip(src []byte) (int, error) {
	var shallow [16]int
	open := shallow[:0] // remaining children of each enclosing array or map
	pos, left := 0, 1
	for {
		for left == 0 {
			if len(open) == 0 {
				return pos, nil
			}
			left, open = open[len(open)-1], open[:len(open)-1]
		}
		it, err := next(src[pos:])
		if err != nil {
			return 0, err
		}
		pos += it.size
		left--
		if it.values > 0 {
			if len(open) == maxDepth {
				return 0, errDeep
			}
			open = append(open, left)
			left = it.values
		}
	}
}

// sortMaps sorts the entries of every map in the first value of src by their encoded keys, in place, because the
// library writes most maps in Go's random iteration order. It returns the length of the value. To bound the recursion,
// src must have been validated by [skip] or encoded by this package.
func sortMaps(src []byte) (int, error) {
	it, err := next(src)
	if err != nil {
		return 0, err
	}
	pos := it.size
	var entries []entry
	for i := 0; i < it.values; i++ {
		n, err := sortMaps(src[pos:])
		if err != nil {
			return 0, err
		}
		if it.isMap {
			entries = addEntry(entries, i, src[pos:pos+n])
		}
		pos += n
	}
	byKey := func(a, b entry) int { return bytes.Compare(a.key, b.key) }
	if !slices.IsSortedFunc(entries, byKey) {
		slices.SortFunc(entries, byKey)
		sorted := make([]byte, 0, pos-it.size)
		for _, e := range entries {
			sorted = append(append(sorted, e.key...), e.value...)
		}
		copy(src[it.size:pos], sorted)
	}
	return pos, nil
}

// An entry is an encoded key and value of a map.
type entry struct{ key, value []byte }

// addEntry adds the i-th child of a map. Even children are keys, and odd ones values.
func addEntry(entries []entry, i int, b []byte) []entry {
	if i%2 == 0 {
		return append(entries, entry{key: b})
	}
	entries[len(entries)-1].value = b
	return entries
}

// input is the reader for a decoder. Its field src must have been validated by [skip].
//
// If the library expects a map and finds an extension, it parses the extension's payload as the map (seen in v5.4.1).
// It would then trust lengths that skip has not checked. To prevent that, ReadByte fails inside a payload if the field
// guard is set. Extensions that the library expects still work, because it reads them with Read.
type input struct {
	src   []byte
	pos   int
	guard bool

	seen  int // offset up to which items have been parsed
	start int // start and end delimit the payload of the last parsed extension
	end   int
}

func (in *input) Read(p []byte) (int, error) {
	if in.pos == len(in.src) && len(p) > 0 {
		return 0, io.EOF
	}
	n := copy(p, in.src[in.pos:])
	in.pos += n
	return n, nil
}

func (in *input) ReadByte() (byte, error) {
	if in.pos == len(in.src) {
		return 0, io.EOF
	}
	if in.guard && in.inPayload() {
		return 0, errors.New("MessagePack extension, want a map")
	}
	in.pos++
	return in.src[in.pos-1], nil
}

func (in *input) UnreadByte() error {
	if in.pos == 0 {
		return errors.New("nothing was read")
	}
	in.pos--
	return nil
}

// inPayload reports whether the next byte is in the payload of an extension. It parses items incrementally as the read
// position advances.
func (in *input) inPayload() bool {
	for in.seen <= in.pos && in.seen < len(in.src) {
		it, err := next(in.src[in.seen:])
		if err != nil {
			return true // unreachable: skip has validated src
		}
		if it.payload > 0 {
			in.start, in.end = in.seen+it.payload, in.seen+it.size
		}
		in.seen += it.size
	}
	return in.start <= in.pos && in.pos < in.end
}
