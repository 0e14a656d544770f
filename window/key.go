// SPDX-License-Identifier: Apache-2.0

package window

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/millrace/millrace/internal/dsl/windowspec"
	"github.com/millrace/millrace/serde"
)

// A Key is a key in a time window. Start and End are ms since the Unix epoch. The window includes Start. It excludes
// End, unless it is a sliding window.
type Key[K any] struct {
	Key        K
	Start, End int64
}

// StartTime returns Start as a time in UTC.
func (k Key[K]) StartTime() time.Time { return utc(k.Start) }

// EndTime returns End as a time in UTC.
func (k Key[K]) EndTime() time.Time { return utc(k.End) }

func utc(ms int64) time.Time { return time.UnixMilli(ms).UTC() }

// A SessionKey is a key in a session. Start and End are the timestamps of the session's first and last record, in ms
// since the Unix epoch.
type SessionKey[K any] struct {
	Key        K
	Start, End int64
}

// StartTime returns Start as a time in UTC.
func (k SessionKey[K]) StartTime() time.Time { return utc(k.Start) }

// EndTime returns End as a time in UTC.
func (k SessionKey[K]) EndTime() time.Time { return utc(k.End) }

// TimeKey returns the serde of keys in windows of one size. As in Kafka Streams, it writes the key and then the
// window's start, as 8 bytes, big endian. The size is not written, and decoding needs it to compute End.
func TimeKey[K any](inner serde.Serde[K], size time.Duration) serde.Serde[Key[K]] {
	return serde.Wrap(inner, func(inner serde.Serde[K]) serde.Serde[Key[K]] { return timeKey(inner, size) })
}

func timeKey[K any](inner serde.Serde[K], size time.Duration) serde.Serde[Key[K]] {
	ms := size.Milliseconds()
	return serde.Serde[Key[K]]{
		Name:   fmt.Sprintf("window(%s,%d)", inner.Name, ms),
		Suffix: inner.Suffix + 8,
		Err:    inner.Err,
		Append: func(dst []byte, k Key[K]) ([]byte, error) {
			dst, err := inner.Append(dst, k.Key)
			if err != nil {
				return dst, err
			}
			return binary.BigEndian.AppendUint64(dst, uint64(k.Start)), nil
		},
		Decode: func(src []byte) (Key[K], error) {
			key, start, err := split(src, 8)
			if err != nil {
				return Key[K]{}, err
			}
			k, err := inner.Decode(key)
			if err != nil {
				return Key[K]{}, err
			}
			from := int64(binary.BigEndian.Uint64(start))
			if from < 0 || from > math.MaxInt64-ms {
				return Key[K]{}, fmt.Errorf("window start %d is out of range", from)
			}
			return Key[K]{k, from, from + ms}, nil
		},
	}
}

// Keys is [TimeKey] for the windows of spec. Calendar windows need it, because their sizes vary.
func Keys[K any](inner serde.Serde[K], spec TimeSpec) serde.Serde[Key[K]] {
	return serde.Wrap(inner, func(inner serde.Serde[K]) serde.Serde[Key[K]] { return specKeys(inner, windowspec.Time(spec)) })
}

func specKeys[K any](inner serde.Serde[K], spec windowspec.Time) serde.Serde[Key[K]] {
	s := timeKey(inner, spec.Size())
	if s.Err = errors.Join(s.Err, spec.Check()); s.Err != nil || !spec.IsCalendar() {
		return s
	}
	decode := s.Decode
	s.Name = fmt.Sprintf("window(%s,%s)", inner.Name, spec.CalendarName())
	s.Decode = func(src []byte) (Key[K], error) {
		k, err := decode(src)
		if err == nil {
			_, k.End = spec.Bounds(k.Start)
		}
		return k, err
	}
	return s
}

// SessionKeys returns the serde of keys in sessions. As in Kafka Streams, it writes the key, the end and the start; the
// times are 8 bytes each, big endian.
func SessionKeys[K any](inner serde.Serde[K]) serde.Serde[SessionKey[K]] {
	return serde.Wrap(inner, sessionKeys[K])
}

func sessionKeys[K any](inner serde.Serde[K]) serde.Serde[SessionKey[K]] {
	return serde.Serde[SessionKey[K]]{
		Name:   fmt.Sprintf("session(%s)", inner.Name),
		Suffix: inner.Suffix + 16,
		Err:    inner.Err,
		Append: func(dst []byte, k SessionKey[K]) ([]byte, error) {
			return appendPair(dst, inner, k.Key, k.End, k.Start)
		},
		Decode: func(src []byte) (SessionKey[K], error) {
			k, end, start, err := decodePair(src, inner)
			if err != nil {
				return SessionKey[K]{}, err
			}
			if start < 0 || end < start {
				return SessionKey[K]{}, fmt.Errorf("session from %d to %d is out of range", start, end)
			}
			return SessionKey[K]{k, start, end}, nil
		},
	}
}

// appendPair appends a key and two numbers, 8 bytes each, big endian.
func appendPair[K any](dst []byte, inner serde.Serde[K], key K, a, b int64) ([]byte, error) {
	dst, err := inner.Append(dst, key)
	if err != nil {
		return dst, err
	}
	dst = binary.BigEndian.AppendUint64(dst, uint64(a))
	return binary.BigEndian.AppendUint64(dst, uint64(b)), nil
}

// decodePair reads what appendPair has written.
func decodePair[K any](src []byte, inner serde.Serde[K]) (key K, a, b int64, err error) {
	k, pair, err := split(src, 16)
	if err != nil {
		return key, 0, 0, err
	}
	if key, err = inner.Decode(k); err != nil {
		return key, 0, 0, err
	}
	return key, int64(binary.BigEndian.Uint64(pair)), int64(binary.BigEndian.Uint64(pair[8:])), nil
}

// split cuts the last n bytes off a key.
func split(src []byte, n int) (key, bounds []byte, err error) {
	if len(src) < n {
		return nil, nil, errors.New("windowed key is too short")
	}
	at := len(src) - n
	return src[:at:at], src[at:], nil
}

// A CountKey is a key in a count window.
type CountKey[K any] struct {
	Key K
	// Start is the stream time at which the window's first record arrived, in ms since the Unix epoch.
	Start int64
	// Index numbers the key's windows from 0. It restarts when [CountSpec.OrAfter] has deleted the key's state. Start
	// and Index together identify a window of the key.
	Index int64
}

// CountKeys returns the serde of keys in count windows. It writes the key, the start and the index; the numbers are 8
// bytes each, big endian. Kafka Streams has no such windows.
func CountKeys[K any](inner serde.Serde[K]) serde.Serde[CountKey[K]] {
	return serde.Wrap(inner, countKeys[K])
}

func countKeys[K any](inner serde.Serde[K]) serde.Serde[CountKey[K]] {
	return serde.Serde[CountKey[K]]{
		Name:   fmt.Sprintf("count(%s)", inner.Name),
		Suffix: inner.Suffix + 16,
		Err:    inner.Err,
		Append: func(dst []byte, k CountKey[K]) ([]byte, error) {
			return appendPair(dst, inner, k.Key, k.Start, k.Index)
		},
		Decode: func(src []byte) (CountKey[K], error) {
			k, start, index, err := decodePair(src, inner)
			if err != nil {
				return CountKey[K]{}, err
			}
			if start < 0 || index < 0 {
				return CountKey[K]{}, fmt.Errorf("count window %d from %d is out of range", index, start)
			}
			return CountKey[K]{k, start, index}, nil
		},
	}
}
