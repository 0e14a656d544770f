// SPDX-License-Identifier: Apache-2.0

package seglog_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/kafka/recordbatch"
	"github.com/millrace/millrace/internal/sys/vfs"
)

var codecNames = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// orders returns a batch of n records with random ones of so many keys.
func orders(random *rand.Rand, n, keys int) seglog.Batch {
	recs := make([]seglog.Record, n)
	for i := range recs {
		recs[i].Key = fmt.Appendf(nil, "customer-%08d", random.IntN(keys))
		recs[i].Value = fmt.Appendf(nil, `{"order":%d,"status":"paid","price":%d,"currency":"EUR"}`, random.Int64(), random.IntN(9999))
	}
	return seglog.OwnBatch(recs)
}

func packing(codec int) seglog.Packing {
	return seglog.Packing{Repack: true, Codec: recordbatch.Codec(codec), Level: []int{0, -1, 0, 9, 3}[codec]}
}

func BenchmarkPack(b *testing.B) {
	for codec := 1; codec < len(codecNames); codec++ {
		for _, n := range []int{10, 1000} {
			b.Run(fmt.Sprintf("%s/batch=%d", codecNames[codec], n), func(b *testing.B) {
				batch := orders(rand.New(rand.NewPCG(1, 2)), n, 1000)
				for b.Loop() {
					_, err := packing(codec).Pack(batch, 1<<20)
					must(b, err)
				}
				b.ReportMetric(float64(b.Elapsed())/float64(b.N*n), "ns/record")
			})
		}
	}
}

// With few keys whole batches go. With many, most batches lose some records.
func BenchmarkCompact(b *testing.B) {
	const records = 100_000
	for codec, name := range codecNames {
		for _, n := range []int{10, 1000} {
			for _, keys := range []int{1000, records / 2} {
				b.Run(fmt.Sprintf("%s/batch=%d/keys=%d", name, n, keys), func(b *testing.B) {
					random, batches := rand.New(rand.NewPCG(1, 2)), make([]seglog.Batch, records/n)
					for i := range batches {
						var err error
						batches[i], err = packing(codec).Pack(orders(random, n, keys), 1<<20)
						must(b, err)
					}
					timeCompactions(b, batches)
					b.ReportMetric(float64(b.Elapsed())/float64(b.N*records), "ns/record")
				})
			}
		}
	}
}

func timeCompactions(b *testing.B, batches []seglog.Batch) {
	var c seglog.Cleaner
	cfg := seglog.Config{FS: vfs.OS{}, Dir: b.TempDir() + "/t-0"}
	for b.Loop() {
		b.StopTimer()
		must(b, os.RemoveAll(cfg.Dir))
		l := open(b, cfg)
		for _, batch := range batches {
			_, err := l.AppendBatch(&batch, 0, epochStart)
			must(b, err)
		}
		_, err := l.Append(kvBatch(0, nil, "next=segment"), 0, epochStart.AddDate(1, 0, 0))
		must(b, err)
		settled(b, l)
		b.StartTimer()
		if compact(b, l, &c, everything, epochStart).Dropped == 0 {
			b.Fatal("nothing was dropped")
		}
		b.StopTimer()
		must(b, l.Close())
		b.StartTimer()
	}
}
