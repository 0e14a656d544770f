// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
)

// message is one of format 1, as brokers before 4.0 may still have it.
func message(offset int64, value string) []byte {
	return encoded(kmsg.MessageV1{Offset: offset, Magic: 1, Timestamp: 1234, Key: []byte("k"), Value: []byte(value)})
}

func encoded(m kmsg.MessageV1) []byte {
	b := m.AppendTo(nil)
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[12:], crc32.ChecksumIEEE(b[16:]))
	return b
}

// batchOfOne is a batch with one record.
func batchOfOne(offset int64, value string) []byte {
	var b batch.Builder
	b.Add([]byte("k"), []byte(value), 1234, nil)
	out := append([]byte{}, b.Finish(batch.Producer{ID: -1, Epoch: -1}, -1, nil, nil)...)
	binary.BigEndian.PutUint64(out, uint64(offset))
	return out
}

func TestWhatComesOfAPartitionIsDecoded(t *testing.T) {
	broken := batchOfOne(8, "broken")
	broken[len(broken)-1] ^= 1
	join := func(parts ...[]byte) []byte {
		var all []byte
		for _, p := range parts {
			all = append(all, p...)
		}
		return all
	}
	tests := []struct {
		name  string
		bytes []byte
		want  []string
		next  int64
		fails bool
	}{
		{"nothing", nil, nil, 7, false},
		{"a batch", batchOfOne(7, "a"), []string{"a"}, 8, false},
		{"what was read before", batchOfOne(6, "a"), nil, 7, false},
		{"a batch before a broken one", join(batchOfOne(7, "a"), broken), []string{"a"}, 8, false},
		{"a broken batch", broken, nil, 7, true},
		{"messages of an older format", join(message(7, "a"), message(8, "b")), []string{"a", "b"}, 9, false},
		{"a batch before such", join(batchOfOne(7, "a"), message(8, "b")), []string{"a"}, 8, false},
		{"such before a batch", join(message(7, "a"), batchOfOne(8, "b")), []string{"a", "b"}, 9, false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			fetched, err := decoderWith(t).decodeOne(7, &kmsg.FetchResponseTopicPartition{RecordBatches: tt.bytes})
			if tt.fails {
				if err == nil || kerr.IsRetriable(err) {
					t.Errorf("error %v, want one that stays", err)
				}
				return
			}
			var got []string
			bytes := int64(0)
			for _, r := range fetched.Records {
				got = append(got, string(r.Value))
				bytes += batch.RecordCost + int64(len(r.Key)+len(r.Value))
				if r.Timestamp != 1234 || string(r.Key) != "k" {
					t.Errorf("a record has time %d and key %q", r.Timestamp, r.Key)
				}
			}
			if len(got) != len(tt.want) || fetched.Next != tt.next || err != nil || fetched.Bytes != bytes {
				t.Errorf("%q up to %d with %d bytes, %v; want %q up to %d with %d", got, fetched.Next, fetched.Bytes, err, tt.want, tt.next, bytes)
			}
			for i := range min(len(got), len(tt.want)) {
				if got[i] != tt.want[i] {
					t.Errorf("record %d is %q, want %q", i, got[i], tt.want[i])
				}
			}
		})
	}
}
