// SPDX-License-Identifier: Apache-2.0

package watchdog_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/watchdog"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// The tests of faults are in test/failover.

func open(t *testing.T, newClient watchdog.Opener, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := newClient(opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func TestAnIdleConsumerProbesSeldom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := brokertest.NewCluster(t)
		var dials atomic.Int64
		newClient := watchdog.Clients(nil, kgo.SeedBrokers("b1:9092"), kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return c.Dial(ctx, network, address)
		}))
		if _, err := kadm.NewClient(open(t, newClient)).CreateTopic(t.Context(), 1, 3, nil, "idle"); err != nil {
			t.Fatal(err)
		}
		open(t, newClient, kgo.ConsumeTopics("idle"))
		<-time.After(30 * time.Second)
		dials.Store(0)
		<-time.After(3 * time.Minute)
		if n := dials.Load(); n > 4 {
			t.Errorf("%d connections in three minutes, want one probe a minute", n)
		}
	})
}

func TestAClientIsWatchedAfterEarlierOnesHaveClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := brokertest.NewFaultyCluster(t)
		newClient := watchdog.Clients(nil, kgo.SeedBrokers("b1:9092", "b2:9092"), kgo.Dialer(c.Dial))
		open(t, newClient).Close()
		first, client := open(t, newClient), open(t, newClient)
		first.Close()
		c.Inject(brokertest.Gone, 1) // its dials hang for ever
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := client.Ping(ctx); err != nil {
			t.Error(err)
		}
	})
}
