// SPDX-License-Identifier: Apache-2.0

package statestore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// Format is the version of the layout of keys and values that this package writes. A backing store with another version
// is set aside and rebuilt.
const Format = 1

// NoEpoch is the LeaderEpoch of a header whose records carried none.
const NoEpoch int32 = -1

// A Header identifies the changelog of a backing store, and the position up to which it has been applied. It is stored
// in the backing store, in the same atomic batch as the data that it describes.
type Header struct {
	Cluster     string   // cluster id of the broker
	ChangelogID [16]byte // topic id of the changelog; zero if the broker has none
	Changelog   string   // name of the changelog topic
	Partition   int32    // partition of the changelog
	Position    int64    // next changelog offset to apply; all earlier records are stored
	LeaderEpoch int32    // of the last applied changelog record, NoEpoch if unknown
	AppliedAt   int64    // wall-clock time of the last apply, ms since the Unix epoch
	Kind        string   // see [Core.Kind]
	Serdes      string   // format fingerprint; see [Core.Serdes]
	Format      int      // see [Format]
	// Without a ChangelogID, the offset and checksum of the last applied record distinguish the changelog from an
	// earlier topic with the same name. LastSum is 0 if they are unknown.
	LastOffset int64
	LastSum    uint64
}

// Append writes version 2 if the header has a LastSum, and otherwise version 1.
const (
	headerVersion     = 1
	headerVersionLast = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Append appends the encoded header to dst. Strings are truncated to 65535 bytes, which no name in Kafka exceeds.
//
//	version byte | changelog id [16]byte | partition int32 | position int64 | epoch int32
//	applied at int64 | format int32
//	cluster | changelog | kind | serdes     each a uint16 length and the bytes
//	last offset int64 | last sum uint64     only in version 2
//	CRC-32C uint32                          of all preceding bytes
//
// Integers are big endian.
func (h Header) Append(dst []byte) []byte {
	start := len(dst)
	dst = append(dst, headerVersion)
	dst = append(dst, h.ChangelogID[:]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.Partition))
	dst = binary.BigEndian.AppendUint64(dst, uint64(h.Position))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.LeaderEpoch))
	dst = binary.BigEndian.AppendUint64(dst, uint64(h.AppliedAt))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.Format))
	for _, s := range []string{h.Cluster, h.Changelog, h.Kind, h.Serdes} {
		s = s[:min(len(s), math.MaxUint16)]
		dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
		dst = append(dst, s...)
	}
	if h.LastSum != 0 {
		dst[start] = headerVersionLast
		dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(h.LastOffset)), h.LastSum)
	}
	return binary.BigEndian.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}

// ParseHeader decodes the output of Append. It does not retain b. Its errors wrap ErrDamaged.
func ParseHeader(b []byte) (Header, error) {
	const fixed = 1 + 16 + 4 + 8 + 4 + 8 + 4
	if len(b) < fixed+4 {
		return Header{}, fmt.Errorf("header of %d bytes: %w", len(b), ErrDamaged)
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return Header{}, fmt.Errorf("header: wrong checksum: %w", ErrDamaged)
	}
	if body[0] != headerVersion && body[0] != headerVersionLast {
		return Header{}, fmt.Errorf("header: unknown version %d: %w", body[0], ErrDamaged)
	}
	h := Header{
		Partition:   int32(binary.BigEndian.Uint32(body[17:])),
		Position:    int64(binary.BigEndian.Uint64(body[21:])),
		LeaderEpoch: int32(binary.BigEndian.Uint32(body[29:])),
		AppliedAt:   int64(binary.BigEndian.Uint64(body[33:])),
		Format:      int(int32(binary.BigEndian.Uint32(body[41:]))),
	}
	copy(h.ChangelogID[:], body[1:17])
	rest := body[fixed:]
	for _, s := range []*string{&h.Cluster, &h.Changelog, &h.Kind, &h.Serdes} {
		if len(rest) < 2 || len(rest)-2 < int(binary.BigEndian.Uint16(rest)) {
			return Header{}, fmt.Errorf("header: short string: %w", ErrDamaged)
		}
		n := int(binary.BigEndian.Uint16(rest))
		*s = string(rest[2 : 2+n])
		rest = rest[2+n:]
	}
	if body[0] == headerVersionLast {
		if len(rest) < 16 || binary.BigEndian.Uint64(rest[8:]) == 0 {
			return Header{}, fmt.Errorf("header: no last record: %w", ErrDamaged)
		}
		h.LastOffset, h.LastSum, rest = int64(binary.BigEndian.Uint64(rest)), binary.BigEndian.Uint64(rest[8:]), rest[16:]
	}
	if len(rest) != 0 {
		return Header{}, fmt.Errorf("header: %d bytes too many: %w", len(rest), ErrDamaged)
	}
	return h, nil
}

// Differs compares the cluster, changelog, partition, kind, serdes and format of h and want, but not their positions.
// It returns a description of the first difference, for a log line, or "" if there is none.
func (h Header) Differs(want Header) string {
	switch {
	case h.Cluster != want.Cluster:
		return fmt.Sprintf("cluster is %q, not %q", want.Cluster, h.Cluster)
	case h.Changelog != want.Changelog:
		return fmt.Sprintf("changelog is %q, not %q", want.Changelog, h.Changelog)
	case !bytes.Equal(h.ChangelogID[:], want.ChangelogID[:]):
		return fmt.Sprintf("changelog %s has topic id %x, not %x", want.Changelog, want.ChangelogID, h.ChangelogID)
	case h.Partition != want.Partition:
		return fmt.Sprintf("partition is %d, not %d", want.Partition, h.Partition)
	case h.Kind != want.Kind:
		return fmt.Sprintf("kind of store is %q, not %q", want.Kind, h.Kind)
	case h.Serdes != want.Serdes:
		return fmt.Sprintf("serdes are %q, not %q", want.Serdes, h.Serdes)
	case h.Format != want.Format:
		return fmt.Sprintf("format is %d, not %d", want.Format, h.Format)
	}
	return ""
}
