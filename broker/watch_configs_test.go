// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/seglog"
)

// dirtyTopics makes topics with a sealed segment of 1 MB each that is to be compacted.
func dirtyTopics(c *client, names ...string) {
	for _, name := range names {
		mustCreate(c, name, 1, "cleanup.policy", "compact", "segment.bytes", "1048576")
		for n := range 11 {
			produceKeyed(c, name, fmt.Sprint(n%2), n)
		}
	}
}

// compactedAfter lets time pass in a bubble, and returns how many of the [dirtyTopics] are compacted then.
func compactedAfter(c *client, d time.Duration, names ...string) (n int) {
	time.Sleep(d)
	synctest.Wait()
	for _, name := range names {
		if _, records := latest(c, name, 11); records == 3 {
			n++
		}
	}
	return n
}

func TestCleanerFollowsItsConfigsWithoutARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dial(t, open(t, broker.Config{CleanerBackoff: 24 * time.Hour}))
		dirtyTopics(c, "a")
		set(c, ofBroker, "", "log.cleaner.io.max.bytes.per.second", "10")
		set(c, ofBroker, "", "log.cleaner.backoff.ms", "1000")
		if compactedAfter(c, time.Minute, "a") != 0 {
			t.Fatal("1 MB was compacted in a minute at 10 bytes per second")
		}
		set(c, ofBroker, "1", "log.cleaner.io.buffer.load.factor", "1")
		set(c, ofBroker, "1", "log.cleaner.io.buffer.size", "0")
		set(c, ofBroker, "1", "log.cleaner.io.max.bytes.per.second", "1e9")
		if compactedAfter(c, 2*time.Second, "a") != 1 {
			t.Error("the compaction that was under way has kept its rate")
		}
	})
}

// One compaction reads its segment twice, which takes some 20 s at the whole rate.
func TestCleanerThreadsShareTheRate(t *testing.T) {
	for threads, halfway := range map[string]int{"1": 1, "2": 0} {
		synctest.Test(t, func(t *testing.T) {
			c := dial(t, open(t, broker.Config{CleanerBackoff: time.Second, CleanerBytesPerSecond: 100_000}))
			dirtyTopics(c, "a", "b")
			set(c, ofBroker, "1", "log.cleaner.threads", threads)
			for _, want := range []int{halfway, 2} {
				if got := compactedAfter(c, 30*time.Second, "a", "b"); got != want {
					t.Errorf("%s threads: %d topics are compacted, want %d", threads, got, want)
				}
			}
		})
	}
}

func TestProducersExpireAsConfiguredAtRunTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := dial(t, open(t, broker.Config{RetentionCheckInterval: time.Second}))
		mustCreate(c, "t", 1, "retention.ms", "-1")
		produce(c, -1, "t", 0, batchWith([]seglog.BatchOption{seglog.WithProducer(7, 0, 0)}, "a"))
		set(c, ofBroker, "", "producer.id.expiration.ms", "60000")
		req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		for _, want := range []int{1, 0} {
			time.Sleep(40 * time.Second)
			if got := do[*kmsg.DescribeProducersResponse](c, req).Topics[0].Partitions[0].ActiveProducers; len(got) != want {
				t.Errorf("producers = %v, want %d", got, want)
			}
		}
	})
}

// admitted opens five connections from 127.0.0.1 in a bubble, and returns how many of them the broker keeps.
func admitted(t *testing.T, b *broker.Broker) int {
	synctest.Wait()
	before := b.Connections()
	for range 5 {
		nc, err := b.DialAs("User:shop")(t.Context(), "tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
	}
	synctest.Wait()
	return b.Connections() - before
}

func TestLimitsOfConnectionsChangeAtRunTime(t *testing.T) {
	const perIP, overrides = "max.connections.per.ip", "max.connections.per.ip.overrides"
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{MaxConnections: 5})
		c := dial(t, b)
		for _, tc := range []struct {
			configs []string
			want    int
		}{
			{[]string{"max.connections", "3"}, 2},
			{[]string{"max.connections", "30"}, 5},
			{[]string{"listener.name.plaintext.max.connections", "1"}, 1},
			{[]string{"listener.name.other.max.connections", "1"}, 4},
			{[]string{perIP, "2"}, 2},
			{[]string{perIP, "0", overrides, "[::1]:9"}, 0},
			{[]string{perIP, "0", overrides, "::1:9, 127.0.0.1:3"}, 3},
			{[]string{"max.connections", "1", overrides, "127.0.0.1:9"}, 4},
			{nil, 4},
		} {
			code := alterAll(c, 2, ofBroker, "1", false, tc.configs...)
			if got := admitted(t, b); code != 0 || got != tc.want {
				t.Errorf("%q: code %d, %d connections, want %d", tc.configs, code, got, tc.want)
			}
		}
	})
}

// A sizedListener tells the sizes that the broker gives to the buffers of its connections.
type sizedListener struct {
	net.Listener
	sizes chan string
}

type sizedConn struct {
	net.Conn
	sizes chan string
}

func (l sizedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	return sizedConn{nc, l.sizes}, err
}

func (c sizedConn) SetReadBuffer(n int) error  { c.sizes <- fmt.Sprint("receive ", n); return nil }
func (c sizedConn) SetWriteBuffer(n int) error { c.sizes <- fmt.Sprint("send ", n); return nil }

func TestSocketBuffersAreSizedOnlyOnRequest(t *testing.T) {
	sizes := make(chan string, 4) // both buffers of both connections
	b := open(t, broker.Config{Listen: "127.0.0.1:0", ListenFunc: func(network, address string) (net.Listener, error) {
		l, err := net.Listen(network, address)
		return sizedListener{l, sizes}, err
	}})
	for range 2 {
		nc, err := net.Dial("tcp", b.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		alterAll(&client{t: t, nc: nc}, 2, ofBroker, "1", false, "socket.send.buffer.bytes", "102400", "socket.receive.buffer.bytes", "65536")
	}
	if len(sizes) != 2 || <-sizes != "send 102400" || <-sizes != "receive 65536" {
		t.Error("want the sizes on the second connection alone")
	}
}

func TestAListenerHasItsLimitFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "listener.name.plaintext.max.connections"
		var cfg broker.Config
		if err := cfg.Set(name, "2"); err != nil {
			t.Fatal(err)
		}
		b := open(t, cfg)
		if n, told := admitted(t, b), described(dial(t, b), ofBroker, "1", name); n != 2 || len(told) != 1 {
			t.Errorf("%d connections, described as %q, want 2", n, told)
		}
	})
}

func TestASecretThatAClientSetsIsNeitherToldNorLogged(t *testing.T) {
	const secret = "open-sesame"
	var log bytes.Buffer
	b := open(t, broker.Config{Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
	c := dial(t, b)
	var told []string
	for _, name := range []string{"ssl.key.password", "listener.name.ssl.ssl.keystore.password", "listener.name.a.plain.sasl.jaas.config", "my.password"} {
		resp := do[*kmsg.IncrementalAlterConfigsResponse](c, incremental(1, ofBroker, "1", change{opSet, name, secret}))
		told = append(told, deref(resp.Resources[0].ErrorMessage))
	}
	told = append(told, described(c, ofBroker, "1")...)
	b.Close()
	if all := fmt.Sprint(told, &log); strings.Contains(all, secret) {
		t.Errorf("the secret is in:\n%s", all)
	}
}
