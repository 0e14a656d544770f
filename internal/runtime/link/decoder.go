// SPDX-License-Identifier: Apache-2.0

package link

import (
	"bytes"
	"errors"
	"reflect"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/runtime/link/batch"
)

// A decoder reads the batches of fetches.
type decoder struct {
	decomp  kgo.Decompressor
	unpacks bool // a [batch.Unpacker] may take its place
	piece   int  // see [MemberConfig.Piece]
}

// newDecoder returns a decoder that follows the client's options.
func newDecoder(client *kgo.Client, piece int) decoder {
	usual := kgo.DefaultDecompressor()
	decomp, ok := client.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	if !ok {
		decomp = usual
	}
	unpacks := reflect.TypeOf(decomp) == reflect.TypeOf(usual) && client.OptValue(kgo.MaxDecompressBatchBytes) == batch.MostUnpacked
	return decoder{decomp, unpacks, piece}
}

// decode reads the batches in a broker's answer about a partition, from an offset on. Batches before a corrupt one
// are returned without an error, which comes with the next fetch. loan is that of the answer, or nil.
func (d decoder) decode(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, loan *batch.Loan) (batch.Fetched, error) {
	decomp := d.decomp
	var unpacker *batch.Unpacker
	if d.unpacks {
		unpacker = batch.NewUnpacker(len(rp.RecordBatches))
		decomp = unpacker
	}
	got, err := batch.Begin(rp.RecordBatches, offset, rp.AbortedTransactions, decomp, d.piece)
	if len(got.Records) > 0 {
		got.Loan = loan.Share()
	}
	if d.unpacks {
		unpacker.End(&got)
	}
	switch {
	case got.Next > offset:
		return got, nil
	case errors.Is(err, batch.ErrFormat):
		return decodeOld(p, offset, rp, d.decomp)
	}
	return got, err
}

// decodeOld is decode if the first batch has a format before version 2.
func decodeOld(p Partition, offset int64, rp *kmsg.FetchResponseTopicPartition, decomp kgo.Decompressor) (batch.Fetched, error) {
	got := batch.Fetched{Next: offset, Epoch: -1}
	fp, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: offset, IsolationLevel: kgo.ReadCommitted(), Topic: p.Topic, Partition: p.Num,
	}, own(rp), decomp, func(m kgo.FetchBatchMetrics) {
		got.Stored += batchHead + m.CompressedBytes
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
