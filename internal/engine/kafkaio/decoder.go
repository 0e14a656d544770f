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

// A decoder reads the batches of fetches.
type decoder struct {
	codecs    decompress.Codecs
	unpackers batch.Unpackers // lends memory if it is the pool of codecs
	piece     int             // see [MemberConfig.Piece]
}

// option returns what the decoder needs of a client that it follows.
func (d *decoder) option() kgo.Opt { return kgo.WithPools(&d.unpackers) }

// follow makes the decoder decompress as the client's options say.
func (d *decoder) follow(client *kgo.Client) { d.codecs = decompress.Of(client) }

// decode reads the batches in a broker's answer about a partition, from an offset on. Batches before a corrupt one
// are returned without an error, which comes with the next fetch. The same holds for those
// that fetch postpones. fetch and loan are those of the whole response; loan may be nil.
func (d *decoder) decode(fetch *decompress.Fetch, p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, loan *batch.FetchBuffer) (batch.Fetched, error) {
	unpacker := d.unpackers.For(fetch, len(rp.RecordBatches))
	got, err := batch.Begin(rp.RecordBatches, offset, rp.AbortedTransactions, unpacker, d.piece)
	if len(got.Records) > 0 {
		got.Loan = loan.Share()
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

// decodeOld is decode if the first batch has a format before version 2.
func decodeOld(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, decomp kgo.Decompressor) (batch.Fetched, error) {
	got := batch.Fetched{Next: offset, Epoch: -1}
	fp, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: p.Topic, Partition: p.Num,
	}, own(rp), decomp, func(m kgo.FetchBatchMetrics) {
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

// own returns rp with a copy of its batches. The client's headers point into them, and must outlive a loan.
func own(rp *kmsg.FetchResponseTopicPartition) *kmsg.FetchResponseTopicPartition {
	copied := *rp
	copied.RecordBatches = bytes.Clone(rp.RecordBatches)
	return &copied
}
