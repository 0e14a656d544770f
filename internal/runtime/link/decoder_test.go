// SPDX-License-Identifier: Apache-2.0

package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/runtime/link/batch"
)

var errOwnCodec = errors.New("the program's decompressor")

type ownCodec struct{}

func (ownCodec) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) { return nil, errOwnCodec }

func TestBatchesAreDecompressedAsTheClientsOptionsSay(t *testing.T) {
	snappy, _ := kgo.DefaultCompressor(kgo.SnappyCompression())
	var fetched []byte
	for offset := range uint64(3) {
		var b batch.Builder
		b.Add(nil, bytes.Repeat([]byte("v"), 2<<20>>(5*offset)), 0, nil)
		one := b.Finish(batch.Producer{}, 0, snappy, new(batch.Scratch))
		binary.BigEndian.PutUint64(one, offset)
		fetched = append(fetched, one...)
	}
	for name, c := range map[string]struct {
		option kgo.Opt
		want   error
	}{
		"by default":    {kgo.ClientID("c"), nil},
		"a lower limit": {kgo.MaxDecompressBatchBytes(3 << 19), kgo.ErrMaxDecompress},
		"its own":       {kgo.WithDecompressor(ownCodec{}), errOwnCodec},
	} {
		client, err := kgo.NewClient(c.option)
		if err != nil {
			t.Fatal(err)
		}
		client.Close()
		got, err := newDecoder(client, 0).decode(Partition{Topic: "t"}, 0, &kmsg.FetchResponseTopicPartition{RecordBatches: fetched}, nil)
		if !errors.Is(err, c.want) || (got.Loan != nil) != (c.want == nil) {
			t.Errorf("%s: error %v, want %v; the memory is lent: %t", name, err, c.want, got.Loan != nil)
		}
	}
}
