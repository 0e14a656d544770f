// SPDX-License-Identifier: Apache-2.0

package keyenc

import (
	"encoding/binary"
	"math"
)

// A Window is the layout of the keys of a window store.
type Window struct {
	Segment int64 // length of a segment in ms, more than 0
	ByTime  bool  // keys sort by window start first
}

// SegmentLength returns the segment length of a store that keeps rows for retention ms, or forever if retention is 0. A
// segment is a span of time whose rows are stored together, so that they can be removed together when they expire.
func SegmentLength(retention int64) int64 {
	if retention <= 0 {
		return math.MaxInt64
	}
	return max(retention/2, 60_000)
}

// SegmentOf is the number of the segment of t.
func SegmentOf(t, length int64) int64 {
	if uint64(t|length) < 1<<52 { // a float division is exact enough here, and four times as fast on older CPUs
		return int64(float64(t) / float64(length))
	}
	n := t / length
	if t%length < 0 {
		n--
	}
	return n
}

// Head appends the common prefix of the keys of all rows with the given start.
func (w Window) Head(dst []byte, start int64) []byte {
	if w.ByTime {
		return AppendTime(dst, start)
	}
	return AppendTime(dst, SegmentOf(start, w.Segment))
}

// Append appends the key of a row, given its encoded key.
func (w Window) Append(dst, key []byte, start int64, seq uint32) []byte {
	b := AppendEscaped(w.Head(dst, start), key)
	if !w.ByTime {
		b = AppendTime(b, start)
	}
	return binary.BigEndian.AppendUint32(b, seq)
}

// Time reads the start of a row. b must have at least Least bytes.
func (w Window) Time(b []byte) int64 {
	if w.ByTime {
		return Time(b)
	}
	return Time(b[len(b)-timeLen-4:])
}

// Seq reads the sequence number of a row. b must have at least Least bytes.
func (w Window) Seq(b []byte) uint32 { return binary.BigEndian.Uint32(b[len(b)-4:]) }

// Rest reads the number that orders rows with the same key and start: their sequence number.
func (w Window) Rest(b []byte) int64 { return int64(w.Seq(b)) }

// Key returns the escaped key of a row. b must have at least Least bytes.
func (w Window) Key(b []byte) []byte {
	if w.ByTime {
		return b[timeLen : len(b)-4]
	}
	return b[timeLen : len(b)-timeLen-4]
}

// Least is the length of the shortest key of a row.
func (w Window) Least() int {
	if w.ByTime {
		return timeLen + 2 + 4
	}
	return timeLen + 2 + timeLen + 4
}

// Parse splits the stored key of a row into its fields. key aliases b or dst.
func (w Window) Parse(dst, b []byte) (key []byte, start int64, seq uint32, err error) {
	if len(b) < w.Least() {
		return nil, 0, 0, ErrBad
	}
	key, rest, err := Unescape(dst, b[timeLen:])
	if err != nil || len(rest) != w.Least()-timeLen-2 {
		return nil, 0, 0, ErrBad
	}
	start = w.Time(b)
	if !w.ByTime && Time(b) != SegmentOf(start, w.Segment) {
		return nil, 0, 0, ErrBad
	}
	return key, start, binary.BigEndian.Uint32(rest[len(rest)-4:]), nil
}

// AppendChangelog appends the changelog's key of a row to dst.
func (w Window) AppendChangelog(dst, b []byte) ([]byte, error) {
	key, start, seq, err := w.Parse(dst[len(dst):], b)
	if err != nil {
		return dst, err
	}
	dst = append(dst, key...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(start))
	return binary.BigEndian.AppendUint32(dst, seq), nil
}

// FromChangelog converts a changelog key to the stored key of a row. It overwrites dst.
func (w Window) FromChangelog(dst, b []byte) ([]byte, error) {
	n := len(b) - timeLen - 4
	if n < 0 {
		return dst[:0], ErrBad
	}
	start := int64(binary.BigEndian.Uint64(b[n:]))
	return w.Append(dst[:0], b[:n], start, binary.BigEndian.Uint32(b[n+timeLen:])), nil
}

// A Session is the layout of the keys of a session store. Its value is the length of a segment in ms, more than 0.
type Session int64

const sessionLeast = timeLen + 2 + 2*timeLen

// Head appends the common prefix of the keys of all rows with the given end.
func (s Session) Head(dst []byte, end int64) []byte {
	return AppendTime(dst, SegmentOf(end, int64(s)))
}

// Append appends the key of a row, given its encoded key.
func (s Session) Append(dst, key []byte, end, start int64) []byte {
	return AppendTime(AppendTime(AppendEscaped(s.Head(dst, end), key), end), start)
}

// Least is the length of the shortest key of a row.
func (s Session) Least() int { return sessionLeast }

// Time reads the end of a row. b must have at least Least bytes.
func (s Session) Time(b []byte) int64 { return Time(b[len(b)-2*timeLen:]) }

// Seq is 0: no two rows have the same key, start and end.
func (s Session) Seq([]byte) uint32 { return 0 }

// Rest reads the number that orders rows with the same key and end: their start.
func (s Session) Rest(b []byte) int64 { return s.Start(b) }

// Key returns the escaped key of a row. b must have at least Least bytes.
func (s Session) Key(b []byte) []byte { return b[timeLen : len(b)-2*timeLen] }

// Start reads the start of a row. b must have at least Least bytes.
func (s Session) Start(b []byte) int64 { return Time(b[len(b)-timeLen:]) }

// Parse splits the stored key of a row into its fields. key aliases b or dst.
func (s Session) Parse(dst, b []byte) (key []byte, end, start int64, err error) {
	if len(b) < sessionLeast {
		return nil, 0, 0, ErrBad
	}
	key, rest, err := Unescape(dst, b[timeLen:])
	if err != nil || len(rest) != 2*timeLen || Time(b) != SegmentOf(s.Time(b), int64(s)) {
		return nil, 0, 0, ErrBad
	}
	return key, Time(rest), Time(rest[timeLen:]), nil
}

// AppendChangelog appends the changelog's key of a row to dst.
func (s Session) AppendChangelog(dst, b []byte) ([]byte, error) {
	key, end, start, err := s.Parse(dst[len(dst):], b)
	if err != nil {
		return dst, err
	}
	dst = append(dst, key...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(end))
	return binary.BigEndian.AppendUint64(dst, uint64(start)), nil
}

// FromChangelog converts a changelog key to the stored key of a row. It overwrites dst.
func (s Session) FromChangelog(dst, b []byte) ([]byte, error) {
	n := len(b) - 2*timeLen
	if n < 0 {
		return dst[:0], ErrBad
	}
	end := int64(binary.BigEndian.Uint64(b[n:]))
	return s.Append(dst[:0], b[:n], end, int64(binary.BigEndian.Uint64(b[n+timeLen:]))), nil
}

// ParseList splits the stored key of a list's row into its fields. key aliases b or dst.
func ParseList(dst, b []byte) (key []byte, seq uint64, err error) {
	key, rest, err := Unescape(dst, b)
	if err != nil || len(rest) != 8 {
		return nil, 0, ErrBad
	}
	return key, binary.BigEndian.Uint64(rest), nil
}

// ParsePlace parses a stored key without its leading segment number. With ByTime, stored keys have no such number. The
// returned key is a part of b, or a copy.
func (w Window) ParsePlace(b []byte) (key []byte, start int64, err error) {
	if w.ByTime {
		key, start, _, err = w.Parse(nil, b)
		return key, start, err
	}
	key, rest, err := Unescape(nil, b)
	if err != nil || len(rest) != timeLen+4 {
		return nil, 0, ErrBad
	}
	return key, Time(rest), nil
}

// ParsePlace parses a stored key without its leading segment number. The returned key is a part of b, or a copy.
func (Session) ParsePlace(b []byte) (key []byte, end, start int64, err error) {
	key, rest, err := Unescape(nil, b)
	if err != nil || len(rest) != 2*timeLen {
		return nil, 0, 0, ErrBad
	}
	return key, Time(rest), Time(rest[timeLen:]), nil
}
