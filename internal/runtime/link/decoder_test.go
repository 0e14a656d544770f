// SPDX-License-Identifier: Apache-2.0

package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/crc"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link/batch"
	"github.com/millrace/millrace/internal/testkit"
)

var errOwnCodec = errors.New("the program's decompressor")

type ownCodec struct{}

func (ownCodec) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) { return nil, errOwnCodec }

// decoderWith returns a decoder that follows a client with these options.
func decoderWith(t *testing.T, options ...kgo.Opt) *decoder {
	t.Helper()
	d := new(decoder)
	client, err := kgo.NewClient(append(options, d.option(), kgo.DisableClientMetrics())...)
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
	d.follow(client)
	return d
}

// compressed returns an answer with batches of one record each, whose values have these lengths.
func compressed(codec kgo.CompressionCodec, fill byte, lengths ...int) *kmsg.FetchResponseTopicPartition {
	comp, _ := kgo.DefaultCompressor(codec)
	rp := new(kmsg.FetchResponseTopicPartition)
	for offset, n := range lengths {
		var b batch.Builder
		b.Add(nil, bytes.Repeat([]byte{fill}, n), 0, nil)
		one := b.Finish(batch.Producer{}, 0, comp, new(batch.Scratch))
		binary.BigEndian.PutUint64(one, uint64(offset))
		rp.RecordBatches = append(rp.RecordBatches, one...)
	}
	return rp
}

func TestBatchesAreDecompressedAsTheClientsOptionsSay(t *testing.T) {
	fetched := compressed(kgo.SnappyCompression(), 'v', 2<<20, 64<<10, 2<<10)
	for name, c := range map[string]struct {
		option kgo.Opt
		want   error
	}{
		"by default":     {kgo.ClientID("c"), nil},
		"a higher limit": {kgo.MaxDecompressBatchBytes(3 << 20), nil},
		"a lower limit":  {kgo.MaxDecompressBatchBytes(3 << 19), kgo.ErrMaxDecompress},
		"its own":        {kgo.WithDecompressor(ownCodec{}), errOwnCodec},
	} {
		got, err := decoderWith(t, c.option).decode(Partition{Topic: "t"}, 0, fetched, nil)
		if !errors.Is(err, c.want) || (got.Loan != nil) != (c.want == nil) {
			t.Errorf("%s: error %v, want %v; the memory is lent: %t", name, err, c.want, got.Loan != nil)
		}
	}
}

func TestABatchThatClaimsMoreThanTheDefaultLimitIsNotDecompressed(t *testing.T) {
	fetched := compressed(kgo.SnappyCompression(), 'v', 2000)
	one := fetched.RecordBatches
	binary.PutUvarint(one[batchHead:], 1<<30+1) // the length that a block begins with
	binary.BigEndian.PutUint32(one[17:], crc.Sum(one[21:]))
	if _, err := decoderWith(t).decode(Partition{Topic: "t"}, 0, fetched, nil); !errors.Is(err, kgo.ErrMaxDecompress) {
		t.Errorf("error %v", err)
	}
}

func TestConnectionsDecompressAtOnceIntoMemoryOfTheirOwn(t *testing.T) {
	d := decoderWith(t)
	var wg sync.WaitGroup
	for fill := range byte(4) {
		wg.Go(func() {
			fetched, want := compressed(kgo.Lz4Compression(), fill, 5000, 5000, 5000, 5000), bytes.Repeat([]byte{fill}, 5000)
			for range testkit.Size(10, 200, 200) {
				got, err := d.decode(Partition{Topic: "t"}, 0, fetched, nil)
				if err != nil || len(got.Records) != 4 || slices.ContainsFunc(got.Records, func(r plan.Raw) bool { return !bytes.Equal(r.Value, want) }) {
					t.Errorf("records of connection %d have changed: %v", fill, err)
					return
				}
				got.Loan.Return()
			}
		})
	}
	wg.Wait()
}

func TestCompressedMessagesOfAnOlderFormatAreNotLent(t *testing.T) {
	gzip, _ := kgo.DefaultCompressor(kgo.GzipCompression())
	fetched := new(kmsg.FetchResponseTopicPartition)
	for offset := range int64(3) {
		inner, _ := gzip.Compress(new(bytes.Buffer), message(0, "a"))
		fetched.RecordBatches = append(fetched.RecordBatches, encoded(kmsg.MessageV1{Offset: offset, Magic: 1, Attributes: 1, Value: inner})...)
	}
	got, err := decoderWith(t).decode(Partition{Topic: "t"}, 0, fetched, nil)
	if err != nil || len(got.Records) != 3 || string(got.Records[2].Value) != "a" || got.Loan != nil {
		t.Errorf("records %v, lent: %t, error %v", got.Records, got.Loan != nil, err)
	}
}
