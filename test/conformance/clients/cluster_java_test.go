// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// TestClusterServesJavaClientsWhileBrokersEnd kills and stops each broker in turn, so that every leader and coordinator is
// hit. Meanwhile Kafka's verifiable producer writes, its verifiable consumer reads in a classic group and in one of
// KIP-848, and its transactional copier copies, with random aborts.
func TestClusterServesJavaClientsWhileBrokersEnd(t *testing.T) {
	onBothClusters(t, func(t *testing.T, c *cluster) {
		admin := kadm.NewClient(c.client())
		for _, topic := range []string{"in", "backlog", "copy"} {
			_, err := admin.CreateTopic(t.Context(), 3, 3, nil, topic)
			c.must(err)
		}
		config := filepath.Join(c.dir, "producer.properties")
		// Without these the tool turns retries off.
		c.must(os.WriteFile(config, []byte("enable.idempotence=true\nretries=2147483647\n"), 0o644))
		producer := c.startVerifiable("VerifiableProducer", "--topic", "in", "--throughput", "200", "--acks", "-1",
			"--repeating-keys", "100", "--command-config", config)
		groups := map[string]*sightings{}
		for _, protocol := range []string{"classic", "consumer"} {
			groups["the "+protocol+" group"] = &c.startVerifiable("VerifiableConsumer", "--topic", "in", "--group-id", protocol,
				"--group-protocol", protocol, "--verbose").sightings
		}
		c.writeBacklog("backlog")
		copied := c.readCommitted("copy")
		c.startVerifiable("TransactionalMessageCopier", "--input-topic", "backlog", "--input-partition", "0", "--output-topic", "copy",
			"--transactional-id", "copier", "--consumer-group", "copier", "--transaction-size", "5", "--enable-random-aborts",
			"--group-mode", "--use-group-metadata")

		allGoOn := func(when string) {
			toRead, toCopy := producer.count()+300, copied.count()+100
			for name, group := range groups {
				c.await(name+" "+when, func() bool { return group.count() >= toRead })
			}
			c.await("the copier "+when, func() bool { return copied.count() >= toCopy })
		}
		allGoOn("at the start")
		for _, end := range []struct {
			how string
			do  func(id int)
		}{{"kill -9", c.kill}, {"SIGTERM", c.stop}} {
			for id := 1; id <= len(c.addrs); id++ {
				end.do(id)
				allGoOn(fmt.Sprintf("after %s of broker %d", end.how, id))
				c.must(c.start(id))
				c.awaitInSync(admin)
				_, err := admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
				c.must(err)
			}
		}

		producer.stop()
		written := producer.count()
		if len(producer.failures) > 0 {
			t.Errorf("%d records failed, the first: %s", len(producer.failures), producer.failures[0])
		}
		for name, group := range groups {
			c.await(name+" at the end", func() bool { return group.count() >= written })
			group.checkPlaces(t, name, &producer.sightings)
		}
		copied.checkCopy(t)
	})
}

// TestClusterServesAJavaConsumerFromItsRack asks the consumer's own metrics from which broker the records came.
func TestClusterServesAJavaConsumerFromItsRack(t *testing.T) {
	onBothClusters(t, func(t *testing.T, c *cluster) {
		out, err := kafkatest.Java(t, "testdata/cluster/Nearest.java")(c.seeds()).CombinedOutput()
		c.must(err)
		const want = "no rack: 100 records from broker 1\nrack 1: 100 records from broker 1\nrack 3: 100 records from broker 3\n" +
			"rack elsewhere: 100 records from broker 1\n"
		if got := toolNoise.ReplaceAllString(string(out), ""); strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(want), " ") {
			t.Errorf("Nearest.java printed:\n%swant:\n%s", out, want)
		}
	})
}

// sightings are the places at which a program has seen each value.
type sightings struct {
	mu     sync.Mutex
	places map[string][]string // "partition@offset"
}

func (s *sightings) add(value string, partition int32, offset int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.places == nil {
		s.places = map[string][]string{}
	}
	s.places[value] = append(s.places[value], fmt.Sprintf("%d@%d", partition, offset))
}

// count returns the number of different values.
func (s *sightings) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.places)
}

// checkPlaces checks that every acknowledged value was seen, and only at the acknowledged place. A group may
// read a record again after a rebalance.
func (s *sightings) checkPlaces(t *testing.T, name string, acknowledged *sightings) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	again := 0
	for value, want := range acknowledged.places {
		got := s.places[value]
		again += len(got) - 1
		if !slices.Equal(slices.Compact(got), want) {
			t.Errorf("%s has seen %s at %v, want %v", name, value, got, want)
			return
		}
	}
	t.Logf("%s has read %d records, %d of them again", name, len(s.places), again)
}

// checkCopy checks that the values are the start of the backlog, each once.
func (s *sightings) checkCopy(t *testing.T) {
	t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range len(s.places) {
		if got := s.places[strconv.Itoa(i)]; len(got) != 1 {
			t.Errorf("the copy has %d at %v, want one place", i, got)
			return
		}
	}
	t.Logf("the copy has %d records", len(s.places))
}

// writeBacklog writes more numbers to partition 0 than the copier gets through: it ends at the end that it first saw.
func (c *cluster) writeBacklog(topic string) {
	records := make([]*kgo.Record, 500_000)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: []byte(strconv.Itoa(i))}
	}
	// Small batches: the copier fetches one again after each abort.
	cl := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(16<<10))
	c.must(cl.ProduceSync(c.t.Context(), records...).FirstErr())
}

// verifiable is a running tool of Apache Kafka that prints a line of JSON per record.
type verifiable struct {
	sightings
	failures []string // after stop
	stop     func()
}

func (c *cluster) startVerifiable(class string, args ...string) *verifiable {
	c.t.Helper()
	servers := "--bootstrap-server"
	if class == "TransactionalMessageCopier" {
		servers = "--broker-list"
	}
	log, err := os.CreateTemp(c.dir, class)
	c.must(err)
	defer log.Close()
	events, stdout, err := os.Pipe()
	c.must(err)
	defer stdout.Close()
	process, err := keep(javaLine(c.t)(javaTools+class, append(args, servers, c.seeds())...), stdout, log)
	c.must(err)
	v, done := &verifiable{}, make(chan struct{})
	go func() {
		defer close(done)
		defer events.Close()
		eachLine(events, v.note)
	}()
	v.stop = sync.OnceFunc(func() {
		if code := process.end("-TERM"); code != terminated {
			c.t.Errorf("%s has ended by itself with exit code %d", class, code)
		}
		<-done
	})
	c.t.Cleanup(func() {
		v.stop()
		if text, err := os.ReadFile(log.Name()); c.t.Failed() && err == nil {
			c.t.Logf("end of the log of %s %s:\n%s", class, strings.Join(args, " "), text[max(0, len(text)-6000):])
		}
	})
	return v
}

func (v *verifiable) note(line string) {
	var e struct {
		Name, Value string
		Partition   int32
		Offset      int64
	}
	if json.Unmarshal([]byte(line), &e) != nil {
		return
	}
	switch e.Name {
	case "producer_send_success", "record_data":
		v.add(e.Value, e.Partition, e.Offset)
	case "producer_send_error":
		v.failures = append(v.failures, line)
	}
}

// readCommitted reads a topic until the test ends.
func (c *cluster) readCommitted(topic string) *sightings {
	cl := c.client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(time.Second))
	seen := &sightings{}
	var reading sync.WaitGroup
	reading.Go(func() {
		for ctx := c.t.Context(); ctx.Err() == nil; {
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { seen.add(string(r.Value), r.Partition, r.Offset) })
		}
	})
	c.t.Cleanup(reading.Wait)
	return seen
}
