// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"bytes"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
)

// A decoder decodes the record batches of fetch responses.
type decoder struct {
	codecs    decompress.Codecs
	unpackers batch.Unpackers // pooled memory for decompressed batches; codecs uses it only if the client has option()
	piece     int             // the most records to decode in advance: see [MemberConfig.Piece]
}

// option returns the client option that makes decompression use the decoder's memory pool. The client that is passed to
// the method follow must have been created with it.
func (d *decoder) option() kgo.Opt { return kgo.WithPools(&d.unpackers) }

// follow makes the decoder use the client's decompression options.
func (d *decoder) follow(client *kgo.Client) { d.codecs = decompress.Of(client) }

// decode decodes the batches of one partition in a fetch response, from an offset on. If a batch is corrupt, decode
// returns the valid batches before it without an error, and the next fetch reports the corrupt one. decode likewise
// stops without an error at a batch for which decompression returns [decompress.ErrPostponed]. The arguments fetch and
// buffer are shared by all partitions of the response; buffer may be nil.
func (d *decoder) decode(fetch *decompress.Fetch, p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, buffer *batch.FetchBuffer) (batch.Fetched, error) {
	unpacker := d.unpackers.For(fetch, len(rp.RecordBatches))
	got, err := batch.Begin(rp.RecordBatches, offset, rp.AbortedTransactions, unpacker, d.piece)
	if len(got.Records) > 0 {
		got.Buffer = buffer.Share()
	}
	unpacker.End(&got)
	if got.Next == offset && errors.Is(err, batch.ErrFormat) {
		got, err = decodeOld(p, offset, rp, fetch)
	}
	if got.Next > offset || errors.Is(err, decompress.ErrPostponed) {
		return got, nil
	}
	return got, err
}

// decodeOld decodes a response whose first batch has a format older than version 2.
func decodeOld(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, decomp kgo.Decompressor) (batch.Fetched, error) {
	got := batch.Fetched{Next: offset, Epoch: -1}
	fp, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: p.Topic, Partition: p.Num,
	}, withCopiedBatches(rp), decomp, func(m kgo.FetchBatchMetrics) {
		got.Stored += recordbatch.HeaderSize + m.CompressedBytes
		got.Memory += m.UncompressedBytes + clientRecord*m.NumRecords
	})
	if fp.Err != nil && len(fp.Records) == 0 {
		return got, fp.Err
	}
	for _, r := range fp.Records {
		got.Records = append(got.Records, raw(r))
		got.Bytes += batch.MemoryOf(&got.Records[len(got.Records)-1])
		got.Epoch = r.LeaderEpoch
	}
	got.Next = max(got.Next, next)
	return got, nil
}

// withCopiedBatches returns rp with a copy of its batches. The headers that franz-go decodes point into the batches,
// and must outlive the pooled fetch buffer.
func withCopiedBatches(rp *kmsg.FetchResponseTopicPartition) *kmsg.FetchResponseTopicPartition {
	copied := *rp
	copied.RecordBatches = bytes.Clone(rp.RecordBatches)
	return &copied
}
