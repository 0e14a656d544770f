// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

func TestAReaderGoesOnAfterItsLeaderHasLeftTheMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 3 // each broker leads one
		c := brokertest.NewCluster(t)
		time.Sleep(time.Minute) // all brokers serve
		k := open(t, kafkaio.Config{Brokers: strings.Split(brokertest.Seeds, ","), Dialer: c.Dial, Group: "g"})
		ctx := within(t, 10*time.Minute)
		if err := k.CreateTopics(ctx, []kafkaio.NewTopic{{Name: "t", Partitions: partitions, Replication: 3}}); err != nil {
			t.Fatal(err)
		}
		info := create(t, k, "t", partitions, nil)
		l := k.Producer()
		var readers []kafkaio.Reader
		for p := range int32(partitions) {
			readers = append(readers, k.Read(kafkaio.Partition{Topic: "t", Num: p}, info.ID, 0, 2))
		}
		round := func(value string) {
			t.Helper()
			written(t, l, "t", value, value, value)
			if err := barrier(t, l); err != nil {
				t.Fatal(err)
			}
			// A new reader looks its leader up, and the client of all readers forgets the brokers that are gone.
			read(t, k.Read(kafkaio.Partition{Topic: "t"}, info.ID, 0, 1))
			for p, r := range readers {
				if got, _, err := r.Next(ctx); err != nil || len(got) != 1 || string(got[0].Value) != value {
					t.Fatalf("partition %d gives %d records, want %q: %v", p, len(got), value, err)
				}
			}
		}
		round("a")
		c.Stop(2)
		time.Sleep(time.Minute) // simulated: the broker leaves the metadata, and others lead its partitions
		round("b")
	})
}

// lookups counts the requests for metadata.
type lookups struct{ atomic.Int64 }

func (l *lookups) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Metadata {
		l.Add(1)
	}
}

// Each answer lists all partitions, so one for each reader would cost the square of their number.
func TestReadersShareARecentAnswerAboutLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 20
		var asked lookups
		cfg := bundled(t)
		cfg.Extra = []kgo.Opt{kgo.WithHooks(&asked)}
		k := open(t, cfg)
		info, l := create(t, k, "t", partitions, nil), k.Producer()
		written(t, l, "t", slices.Repeat([]string{"v"}, partitions)...)
		if err := barrier(t, l); err != nil {
			t.Fatal(err)
		}
		for round := range 2 {
			time.Sleep(2 * time.Second) // simulated
			before := asked.Load()
			for p := range int32(partitions) {
				if got, _ := read(t, k.Read(kafkaio.Partition{Topic: "t", Num: p}, info.ID, 0, 1)); len(got) != 1 {
					t.Fatalf("partition %d gives %d records", p, len(got))
				}
			}
			if n := asked.Load() - before; n != 1 {
				t.Errorf("round %d: %d lookups for %d readers, want 1", round, n, partitions)
			}
		}
	})
}
