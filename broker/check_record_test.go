// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// gzipUnder returns the compressed records of one batch under the header of another.
func gzipUnder(header, records []byte) []byte {
	buf := bytes.NewBuffer(bytes.Clone(header[:recordbatch.HeaderSize]))
	w := gzip.NewWriter(buf)
	_, _ = w.Write(records[recordbatch.HeaderSize:])
	_ = w.Close()
	b := buf.Bytes()
	b[22] = 1
	binary.BigEndian.PutUint32(b[8:], uint32(len(b)-12))
	binary.BigEndian.PutUint32(b[17:], crc32.Checksum(b[21:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}

func TestCheckRecordRefusesBatchesAndNamesTheirRecords(t *testing.T) {
	c := dialUser(t, open(t, broker.Config{CheckRecord: func(r broker.Record) error {
		switch string(r.Value) {
		case "panic":
			panic("a mistake of the program")
		case "bad":
			return fmt.Errorf("%s %s %s: %w", r.Principal, r.Topic, r.Headers, kerr.NotLeaderForPartition)
		}
		return nil
	}}), "shop")
	mustCreate(c, "t", 1)
	mixed := batch("good", "bad", "good", "bad")
	headed := seglog.BuildBatch([]seglog.Record{{Value: []byte("bad"), Headers: []seglog.RecordHeader{{Key: "h", Value: []byte("v")}}}})
	for _, tt := range []struct {
		batch   []byte
		records []int32
		says    string
	}{
		{mixed, []int32{1, 3}, "User:shop t"},
		{gzipUnder(mixed, mixed), []int32{1, 3}, "User:shop t"},
		{headed, []int32{0}, "[{h v}]"},
		{batch("good", "panic"), []int32{1}, "see its log"},
		{gzipUnder(batch("good"), mixed), nil, "more than its 1 records"},
	} {
		p := produce(c, -1, "t", 0, tt.batch)
		var records []int32
		for _, r := range p.ErrorRecords {
			records = append(records, r.RelativeOffset)
		}
		if !isCode(p.ErrorCode, kerr.InvalidRecord) || !slices.Equal(records, tt.records) || !strings.Contains(deref(p.ErrorMessage), tt.says) {
			t.Errorf("code %d, records %v, %q; want INVALID_RECORD, %v, %q", p.ErrorCode, records, deref(p.ErrorMessage), tt.records, tt.says)
		}
	}
	produce(c, -1, "t", 0, gzipUnder(batch("last"), batch("last")))
	if got := readAll(c, "t"); !slices.Equal(got, []string{"last"}) {
		t.Errorf("the topic has %q", got)
	}
}
