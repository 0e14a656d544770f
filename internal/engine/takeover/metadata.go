// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"encoding/base64"
	"encoding/binary"
)

// javaMetadata is what Kafka Streams commits with an offset: see docs/reference/offset-metadata.md.
type javaMetadata struct {
	time    int64            // the partition time; -1: none
	emitted map[string]int64 // by store: Kafka Streams has emitted the windows that closed by this time
}

// parseMetadata parses offset metadata. It returns false if Kafka Streams did not write it.
func parseMetadata(text string) (m javaMetadata, ok bool) {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(b) < 9 || b[0] != 1 && b[0] != 2 {
		return m, false
	}
	m.time = int64(binary.BigEndian.Uint64(b[1:]))
	if len(b) == 9 {
		return m, true
	}
	if b[0] == 1 || len(b) < 13 {
		return m, false
	}
	m.emitted = map[string]int64{}
	count, rest := binary.BigEndian.Uint32(b[9:]), b[13:]
	for ; count > 0 && len(rest) >= 12; count-- {
		end := 4 + int64(binary.BigEndian.Uint32(rest))
		if end+8 > int64(len(rest)) {
			break
		}
		m.emitted[string(rest[4:end])] = int64(binary.BigEndian.Uint64(rest[end:]))
		rest = rest[end+8:]
	}
	return m, count == 0 && len(rest) == 0
}
