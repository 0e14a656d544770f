// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

// The metadata file has a snapshot and, from version 2 on, a line for each later change:
//
//	millrace-metadata <version> <CRC-32C of the snapshot, hex> <its bytes, decimal>\n
//	<JSON of the snapshot>\n
//	<CRC-32C of the records, hex> <JSON of the records of one change>\n
//	...
//
// Each newline is written with the change that follows it, so the file does not end with one.
const (
	magic         = "millrace-metadata"
	headerFormat  = magic + " %d %08x %d"
	newestVersion = 2
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ClusterHeader is the first line of the metadata file of a cluster member. Such a file has version 3, which package
// quorum reads and writes.
const ClusterHeader = magic + " 3 cluster\n"

// ErrClustered means that a data directory belongs to a cluster, not to a single broker.
var ErrClustered = errors.New("it belongs to a cluster: start the broker with --cluster (Config.Cluster)")

// errNewer means that the data directory is intact but has a newer format.
var errNewer = errors.New("it was written by a newer millrace: start that one")

// encodeSnapshot returns the content of a file that holds m, in the lowest version that can represent it. It also
// reports whether changes may be appended to that file, which is the case if the snapshot is longer than appendAbove
// bytes.
func encodeSnapshot(m *Image, appendAbove int) (b []byte, appendable bool, err error) {
	s := snapshotOf(m)
	body, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return nil, false, err
	}
	version, appendable := 1, len(body) > appendAbove
	if appendable || !s.fitsVersion1() {
		version = 2
	}
	b = fmt.Appendf(nil, headerFormat+"\n", version, crc32.Checksum(body, castagnoli), len(body))
	return append(b, body...), appendable, nil
}

// encodeChange returns the bytes that a change appends to the file.
func encodeChange(records []Record) ([]byte, error) {
	b, err := EncodeRecords(records)
	return fmt.Appendf(nil, "\n%08x %s", crc32.Checksum(b, castagnoli), b), err
}

// decodeFile returns the image that a file holds, and the number of trailing bytes that belong to a change torn by a
// crash.
func decodeFile(b []byte) (m *Image, torn int, err error) {
	body, changes, err := cutSnapshot(b)
	if err != nil {
		return nil, 0, err
	}
	if m, err = DecodeImage(body); err != nil {
		return nil, 0, err
	}
	for len(changes) > 0 {
		line, rest, ok := cutChange(changes)
		if !ok {
			break
		}
		records, err := DecodeRecords(line)
		if err == nil {
			m, err = m.Apply(records...)
		}
		if err != nil {
			return nil, 0, fmt.Errorf("the change at byte %d: %w", len(b)-len(changes), err)
		}
		changes = rest
	}
	if bytes.LastIndexByte(changes, '\n') > 0 { // only the last change can be torn: each is synced before the next
		return nil, 0, fmt.Errorf("the change at byte %d does not match its CRC-32C, and is not the last", len(b)-len(changes))
	}
	return m, len(changes), nil
}

// cutSnapshot checks the header, and returns the JSON of the snapshot and the bytes after it.
func cutSnapshot(b []byte) (body, rest []byte, err error) {
	if bytes.HasPrefix(b, []byte(ClusterHeader)) {
		return nil, nil, ErrClustered
	}
	head, rest, ok := bytes.Cut(b, []byte("\n"))
	if !ok {
		return nil, nil, errors.New("no header line")
	}
	var version, length int
	var crc uint32
	_, err = fmt.Sscanf(string(head), headerFormat, &version, &crc, &length)
	switch {
	case version > newestVersion:
		return nil, nil, fmt.Errorf("%w: version %d, this one knows versions up to %d", errNewer, version, newestVersion)
	case err != nil || version < 1 || length < 0:
		return nil, nil, errors.New("the header line is invalid for this version")
	case length > len(rest) || version == 1 && length < len(rest):
		return nil, nil, fmt.Errorf("%d bytes, the header says %d", len(rest), length)
	}
	if got := crc32.Checksum(rest[:length], castagnoli); got != crc {
		return nil, nil, fmt.Errorf("CRC-32C is %08x, the header says %08x", got, crc)
	}
	return rest[:length], rest[length:], nil
}

// cutChange returns the JSON of the first change and the bytes after it. ok is false if that change is incomplete.
func cutChange(b []byte) (records, rest []byte, ok bool) {
	const head = len("\n01234567 ")
	if len(b) <= head {
		return nil, nil, false
	}
	// Let the JSON decoder find the end, because a crash may have left garbage in place of the next newline.
	var raw json.RawMessage
	if json.NewDecoder(bytes.NewReader(b[head:])).Decode(&raw) != nil {
		return nil, nil, false
	}
	return raw, b[head+len(raw):], string(b[:head]) == fmt.Sprintf("\n%08x ", crc32.Checksum(raw, castagnoli))
}

// OfSingleBroker reports whether b begins like the metadata file of a single broker.
func OfSingleBroker(b []byte) bool {
	return len(b) > len(ClusterHeader) && bytes.HasPrefix(b, []byte(magic)) && !bytes.HasPrefix(b, []byte(ClusterHeader))
}
