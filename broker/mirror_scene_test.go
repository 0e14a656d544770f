// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A lone is a single broker on the network of a site.
type lone struct {
	*broker.Broker
	s    *site
	cfg  broker.Config
	disk *vfs.CrashMem
}

func (s *site) lone(host string, tune func(*broker.Config)) *lone {
	l := &lone{s: s, disk: vfs.NewCrashMem(), cfg: broker.Config{
		Dir: "/data", Listen: host + ":9092", ListenFunc: s.listen, Logger: quiet, OffsetsPartitions: 2, TransactionPartitions: 2,
	}}
	if tune != nil {
		tune(&l.cfg)
	}
	l.start()
	return l
}

// mirrorOf has the broker at host mirror the one at source.
func (s *site) mirrorOf(source, host string) broker.Mirror {
	return broker.Mirror{From: []string{source + ":9092"}, ClientOptions: []kgo.Opt{kgo.Dialer(s.dialFrom(host))}}
}

func (l *lone) start() {
	l.s.t.Helper()
	l.cfg = l.cfg.On(l.disk)
	l.Broker = open(l.s.t, l.cfg)
}

func (l *lone) stop() { l.s.must(l.Close()) }

// crash ends the broker. Its disk loses some of what was not synced.
func (l *lone) crash(rng *rand.Rand) {
	l.disk = l.disk.Crash(rng)
	l.stop()
}

func (l *lone) conn() *client { return dial(l.s.t, l.Broker) }

func (l *lone) client(opts ...kgo.Opt) *kgo.Client {
	return newKgo(l.s.t, l.Broker, append([]kgo.Opt{kgo.Dialer(l.Dial), kgo.RecordPartitioner(kgo.ManualPartitioner())}, opts...)...)
}

func (l *lone) admin() *kadm.Client { return kadm.NewClient(l.client()) }

// withMirror runs a test in a bubble with two brokers. east has the topic "t" of one partition, and west mirrors it.
func withMirror(t *testing.T, test func(t *testing.T, east, west *lone), configs ...string) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		east := s.lone("east", nil)
		mustCreate(east.conn(), "t", 1, configs...)
		test(t, east, s.lone("west", func(cfg *broker.Config) { cfg.Mirror = s.mirrorOf("east", "west") }))
	})
}

// logOf returns the log start offset, the offsets and values of a partition with its markers, and the high watermark.
func logOf(c *client, topic string, partition int32) string {
	var text strings.Builder
	at := int64(0)
	for begun := false; ; {
		req := fetchRequest(topic, at)
		req.Topics[0].Partitions[0].Partition = partition
		p := do[*kmsg.FetchResponse](c, req).Topics[0].Partitions[0]
		switch {
		case p.ErrorCode == kerr.OffsetOutOfRange.Code && !begun && at < 1000:
			at++
			continue
		case p.ErrorCode != 0:
			return fmt.Sprint("code ", p.ErrorCode)
		case len(p.RecordBatches) == 0:
			return fmt.Sprintf("%send %d", &text, p.HighWatermark)
		}
		begun = true
		for data := p.RecordBatches; len(data) > 0; {
			h, _ := seglog.ParseHeader(data)
			_ = seglog.EachRecord(data[:h.Length], func(r seglog.Record) error {
				if m, ok := seglog.ParseMarker(&h, data[:h.Length]); ok && h.Control() {
					r.Value = []byte(map[bool]string{true: "COMMIT", false: "ABORT"}[m.Commit])
				}
				if r.Offset >= at {
					fmt.Fprintf(&text, "%d:%s ", r.Offset, r.Value)
				}
				return nil
			})
			at, data = h.NextOffset(), data[h.Length:]
		}
	}
}

func awaitLog(t *testing.T, c *client, want string) {
	t.Helper()
	await(t, want, func() string { return logOf(c, "t", 0) })
}

// mirrorState returns the state, the lag and the problem of each mirror topic.
func mirrorState(cl *kgo.Client) string {
	all, err := mirrors.List(context.Background(), cl)
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, t := range all {
		lines = append(lines, strings.TrimSpace(fmt.Sprint(t.Name, " ", t.State, " ", t.Lag(), " ", t.Problem())))
	}
	return strings.Join(lines, "; ")
}

func awaitMirrors(t *testing.T, cl *kgo.Client, want string) {
	t.Helper()
	await(t, want, func() string { return mirrorState(cl) })
}

func promote(t *testing.T, cl *kgo.Client, state mirrors.State) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	if err := mirrors.Set(ctx, cl, "t", state); err != nil {
		t.Fatal(err)
	}
	if err := mirrors.AwaitPromotion(ctx, cl, "t"); err != nil {
		t.Fatal(err)
	}
}

// leaveOpen writes values to "t" in a transaction, and leaves that open.
func leaveOpen(t *testing.T, cl *kgo.Client, values ...string) {
	t.Helper()
	if err := cl.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), records("t", values)...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func moveGroup(t *testing.T, adm *kadm.Client, group string, offset int64) {
	t.Helper()
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "t", At: offset, LeaderEpoch: 0, Metadata: "note"})
	if err := adm.CommitAllOffsets(t.Context(), group, offsets); err != nil {
		t.Fatal(err)
	}
}

// committedAt returns the offset of a group in "t", or -1.
func committedAt(adm *kadm.Client, group string) int64 {
	offsets, _ := adm.FetchOffsets(context.Background(), group)
	if o, ok := offsets.Lookup("t", 0); ok {
		return o.At
	}
	return -1
}

// configsSet returns the configs that are set on a topic, but for the id of its source.
func configsSet(adm *kadm.Client, topic string) string {
	described, _ := adm.DescribeTopicConfigs(context.Background(), topic)
	set := make(map[string]string)
	for _, r := range described {
		for _, c := range r.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig && c.Key != mirrors.SourceConfig {
				set[c.Key] = c.MaybeValue()
			}
		}
	}
	return fmt.Sprint(set)
}
