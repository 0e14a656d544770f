// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/crc"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/testkit"
)

var errOwnCodec = errors.New("the program's decompressor")

type ownCodec struct{}

func (ownCodec) Decompress([]byte, kgo.CompressionCodecType) ([]byte, error) { return nil, errOwnCodec }

// decoderWith returns a decoder that follows a client with these options.
func decoderWith(t *testing.T, options ...kgo.Opt) *decoder {
	t.Helper()
	d := new(decoder)
	client, err := kgo.NewClient(append(Config{Brokers: []string{"unused.invalid"}, Extra: options}.ClientOptions(), d.option(), kgo.DisableClientMetrics())...)
	if err != nil {
		t.Fatal(err)
	}
	client.Close()
	d.follow(client)
	return d
}

// decodeOne decodes a response that has one partition.
func (d *decoder) decodeOne(offset int64, rp *kmsg.FetchResponseTopicPartition) (batch.Fetched, error) {
	return d.decode(d.codecs.Fetch(), Partition{Topic: "t"}, offset, rp, nil)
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
		got, err := decoderWith(t, c.option).decodeOne(0, fetched)
		if !errors.Is(err, c.want) || (got.Buffer != nil) != (c.want == nil) {
			t.Errorf("%s: error %v, want %v; the memory is lent: %t", name, err, c.want, got.Buffer != nil)
		}
	}
}

func TestABatchThatClaimsMoreThanTheDefaultLimitIsNotDecompressed(t *testing.T) {
	fetched := compressed(kgo.SnappyCompression(), 'v', 2000)
	one := fetched.RecordBatches
	binary.PutUvarint(one[recordbatch.HeaderSize:], 256<<20+1) // the length that a block begins with
	binary.BigEndian.PutUint32(one[17:], crc.Sum(one[21:]))
	if _, err := decoderWith(t).decodeOne(0, fetched); !errors.Is(err, kgo.ErrMaxDecompress) ||
		err.Error() != "the batch at offset 0 decompresses to more than the limit of 256 MiB" {
		t.Errorf("error %v", err)
	}
}

// inflating claims that each batch decompresses to 100 MiB: its records, and bytes behind them.
type inflating struct{ memory []byte }

func (i inflating) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	plain, err := kgo.DefaultDecompressor().Decompress(src, codec)
	copy(i.memory, plain)
	return i.memory, err
}

func TestAResponseIsDecompressedUpToALimitAndTheRestIsFetchedAgain(t *testing.T) {
	d := decoderWith(t, kgo.WithDecompressor(inflating{make([]byte, 100<<20)}))
	response, fetched := d.codecs.Fetch(), compressed(kgo.SnappyCompression(), 'v', 2000, 2000)
	for partition, want := range []int64{2, 1, 0} {
		got, err := d.decode(response, Partition{Topic: "t", Num: int32(partition)}, 0, fetched, nil)
		if err != nil || got.Next != want {
			t.Errorf("partition %d is read up to offset %d, want %d; error %v", partition, got.Next, want, err)
		}
	}
}

func TestConnectionsDecompressAtOnceIntoMemoryOfTheirOwn(t *testing.T) {
	d := decoderWith(t)
	var wg sync.WaitGroup
	for fill := range byte(4) {
		wg.Go(func() {
			fetched, want := compressed(kgo.Lz4Compression(), fill, 5000, 5000, 5000, 5000), bytes.Repeat([]byte{fill}, 5000)
			for range testkit.Size(10, 200, 200) {
				got, err := d.decodeOne(0, fetched)
				if err != nil || len(got.Records) != 4 || slices.ContainsFunc(got.Records, func(r plan.Raw) bool { return !bytes.Equal(r.Value, want) }) {
					t.Errorf("records of connection %d have changed: %v", fill, err)
					return
				}
				got.Buffer.Return()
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
	got, err := decoderWith(t).decodeOne(0, fetched)
	if err != nil || len(got.Records) != 3 || string(got.Records[2].Value) != "a" || got.Buffer != nil {
		t.Errorf("records %v, lent: %t, error %v", got.Records, got.Buffer != nil, err)
	}
}
