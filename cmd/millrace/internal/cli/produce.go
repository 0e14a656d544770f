// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// Producing holds the flags of the commands that produce records.
type Producing struct {
	Codec, Acks string
	Linger      time.Duration
	BatchBytes  int32
}

var codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Add registers the flags on cmd. linger is the default of --linger.
func (p *Producing) Add(cmd *cobra.Command, linger time.Duration) {
	f := cmd.Flags()
	f.StringVarP(&p.Codec, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	f.StringVar(&p.Acks, "acks", "all", "who acknowledges a batch: all (in-sync replicas), 1 (the leader) or 0 (nobody)")
	f.DurationVar(&p.Linger, "linger", linger, "how long a batch waits for more records")
	f.Int32Var(&p.BatchBytes, "batch-bytes", 1000012, "maximum size of a batch in bytes, before compression")
	_ = cmd.RegisterFlagCompletionFunc("compression", cobra.FixedCompletions(codecs, cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("acks", cobra.FixedCompletions([]string{"all", "1", "0"}, cobra.ShellCompDirectiveNoFileComp))
}

// Options converts the flags to kgo client options. The producer is idempotent if acks is all.
func (p *Producing) Options() ([]kgo.Opt, error) {
	codec, ok := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[p.Codec]
	if !ok {
		return nil, Usagef("--compression %q: want none, gzip, snappy, lz4 or zstd", p.Codec)
	}
	if p.Linger < 0 || p.BatchBytes < 1<<10 {
		return nil, Usagef("--linger %v must not be negative, and --batch-bytes %d must be at least 1024", p.Linger, p.BatchBytes)
	}
	opts := []kgo.Opt{kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(p.Linger), kgo.ProducerBatchMaxBytes(p.BatchBytes)}
	switch p.Acks {
	case "all", "-1":
		return append(opts, kgo.RequiredAcks(kgo.AllISRAcks())), nil
	case "1":
		return append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()), nil
	case "0":
		return append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite()), nil
	}
	return nil, Usagef("--acks %q: want all, 1 or 0", p.Acks)
}

// A Pace schedules events at a steady rate. It is an open loop: late events do not delay the ones after them.
type Pace struct {
	start time.Time
	rate  float64
}

// NewPace returns a Pace of rate events per second that starts now. With a rate of 0, every event is due immediately.
func NewPace(rate float64) *Pace { return &Pace{start: time.Now(), rate: rate} }

// Due returns the scheduled time of event n, counted from 0.
func (p *Pace) Due(n int64) time.Time {
	if p.rate <= 0 {
		return time.Now()
	}
	return p.start.Add(time.Duration(float64(n) / p.rate * float64(time.Second)))
}

// Wait waits until event n is due, or ctx ends.
func (p *Pace) Wait(ctx context.Context, n int64) error {
	if err := ctx.Err(); err != nil || p.rate <= 0 {
		return err
	}
	d := time.Until(p.Due(n))
	if d <= 0 {
		return nil
	}
	_ = backoff.Sleep(ctx, d)
	return ctx.Err()
}
