// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/debug/failpoint"
	"github.com/millrace/millrace/internal/testkit"
)

// transactionPoints are where a broker is killed in the life of a transaction, and up to how many hits of a place come
// before. "" is any moment.
var transactionPoints = []struct {
	name failpoint.Name
	hits int
}{
	{"", 0},
	{failpoint.TxnOpened, 30},
	{failpoint.TxnFirstBatch, 30},
	{failpoint.TxnOffsets, 10},
	{failpoint.TxnPrepared, 20},
	{failpoint.TxnMarker, 40},
	{failpoint.TxnCompleted, 20},
	{failpoint.TxnAnswer, 20},
}

// TestKilledInTransactions has processes write to several partitions and commit offsets of several groups in transactions
// of both versions, while they and the broker are killed with kill -9, others take over their transactional ids, and
// requests come late, in the next transaction. Built with -tags failpoint the broker dies at each step of a transaction in
// turn, else at any moment. A reader of committed records sees each committed transaction once and whole and nothing of
// an aborted one; one whose end the producer has not heard is there as a whole or not at all. In the end nothing holds up
// readers. MILLRACE_TIER=long: 150 times.
func TestKilledInTransactions(t *testing.T) {
	if id := os.Getenv("TRANSACTING_ID"); id != "" {
		transactingProcess(id)
	}
	rounds := 6
	switch {
	case testing.Short():
		rounds = 2
	case testkit.Long():
		rounds = 150
	case failpoint.Enabled:
		rounds = 2 * len(transactionPoints)
	}
	k := newKilled(t, "os")
	if k.rng.IntN(3) == 0 {
		k.policy = "batch"
	}
	w := newKilledTransactions(t, k)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute+time.Duration(rounds)*10*time.Second)
	defer cancel()
	w.begin(ctx)
	offset := k.rng.IntN(len(transactionPoints))
	for round := range rounds {
		point, patience := transactionPoints[(round+offset)%len(transactionPoints)], 5*time.Second
		if !failpoint.Enabled || point.name == "" {
			point, patience = transactionPoints[0], time.Duration(200+k.rng.IntN(1000))*time.Millisecond
		}
		w.disturb()
		k.kill("", 0)
		for !k.start(point.name, 1+k.rng.IntN(point.hits+1)) {
			point = transactionPoints[0]
		}
		w.disturb()
		k.kill(point.name, patience)
		k.start("", 0)
	}
	w.end(ctx)
	t.Logf("%d rounds, flush=%s, the broker killed at %v; %s", rounds, k.policy, k.byPoint, w.figures())
	for _, point := range transactionPoints {
		if failpoint.Enabled && k.byPoint[point.name] == 0 {
			t.Errorf("the broker never died at %q", point.name)
		}
	}
}

// killedTopics are what transactions write to, with killedPartitions each.
var killedTopics = []string{"left", "right"}

const killedPartitions = 3

// A killedTransactions is the producers of a broker that is killed, and what they have said.
type killedTransactions struct {
	t     *testing.T
	k     *killed
	relay *relay

	live  map[string]*transacting // by id: the newest process
	old   []*transacting          // whose id another one has taken
	runs  int                     // processes so far
	kills int                     // of them

	reader *transactionReader

	mu      sync.Mutex
	wrong   map[int64]bool
	outcome map[int64]string // by number of the transaction: the last that its producer has said
	rng     *rand.Rand       // of the relay
}

func newKilledTransactions(t *testing.T, k *killed) *killedTransactions {
	w := &killedTransactions{
		t: t, k: k, live: map[string]*transacting{}, outcome: map[int64]string{}, wrong: map[int64]bool{}, rng: rand.New(rand.NewPCG(k.rng.Uint64(), 1)),
	}
	w.relay = newRelay(k, w.holds)
	return w
}

// holds decides whether a producer's request is held back.
func (w *killedTransactions) holds(key int16, clientID string) bool {
	oneOf := map[kmsg.Key]int{kmsg.Produce: 60, kmsg.EndTxn: 30, kmsg.TxnOffsetCommit: 10, kmsg.AddPartitionsToTxn: 60, kmsg.AddOffsetsToTxn: 60}
	if !strings.Contains(clientID, "/tx") || oneOf[kmsg.Key(key)] == 0 {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.rng.IntN(oneOf[kmsg.Key(key)]) == 0
}

// begin starts the broker, its topics, producers, and a reader.
func (w *killedTransactions) begin(ctx context.Context) {
	w.k.start("", 0)
	w.t.Cleanup(func() {
		_ = w.k.cmd.Process.Kill()
		<-w.k.gone
	})
	if _, err := w.k.admin().CreateTopics(ctx, killedPartitions, 1, nil, killedTopics...); err != nil {
		w.t.Fatal(err)
	}
	w.reader = newTransactionReader(ctx, w.k, killedTopics, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	for i := range 6 {
		w.produce(fmt.Sprintf("%d/tx%d", 1+i%2, i))
	}
}

// disturb kills a producer now and then, or has another one take its id while it lives on for a time.
func (w *killedTransactions) disturb() {
	for _, p := range w.old {
		p.in.Close()
	}
	ids := slices.Sorted(maps.Keys(w.live))
	id := ids[w.k.rng.IntN(len(ids))]
	switch w.k.rng.IntN(3) {
	case 0:
		w.live[id].kill()
		w.kills++
		w.produce(id)
	case 1:
		w.old = append(w.old, w.live[id])
		w.produce(id)
	}
}

// A transacting is the process of a producer.
type transacting struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	gone chan struct{} // closed when the process has ended and all that it said is read
}

func (p *transacting) kill() {
	_ = p.cmd.Process.Kill()
	<-p.gone
}

// produce starts a process with an id: the version of transactions, "/", and the transactional id.
func (w *killedTransactions) produce(id string) {
	cmd := exec.Command(os.Args[0], "-test.run=^TestKilledInTransactions$")
	cmd.Env = append(os.Environ(), "TRANSACTING_ID="+id, "TRANSACTING_RUN="+strconv.Itoa(w.runs), "TRANSACTING_BROKER="+w.k.known,
		"TRANSACTING_SEED="+strconv.FormatUint(w.k.rng.Uint64(), 10))
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		w.t.Fatal(err)
	}
	p := &transacting{cmd: cmd, in: in, gone: make(chan struct{})}
	w.live[id] = p
	w.runs++
	go func() {
		defer close(p.gone)
		for lines := bufio.NewScanner(out); lines.Scan(); {
			var number int64
			var said string
			if _, err := fmt.Sscan(lines.Text(), &number, &said); err != nil {
				continue // it was killed in the middle of a line
			}
			w.mu.Lock()
			w.outcome[number] = said
			w.mu.Unlock()
		}
		_ = cmd.Wait()
	}()
}

// end lets half of the producers die in their transactions, takes their ids over, and looks at what the log has.
func (w *killedTransactions) end(ctx context.Context) {
	for i, id := range slices.Sorted(maps.Keys(w.live)) {
		if p := w.live[id]; i%2 == 0 {
			p.kill()
		} else {
			p.in.Close()
		}
		w.old = append(w.old, w.live[id])
	}
	for _, p := range w.old {
		p.in.Close()
		select {
		case <-p.gone:
		case <-ctx.Done():
			w.t.Fatal("a producer does not come to an end")
		}
	}
	for id := range w.live {
		cl := w.k.client(kgo.TransactionalID(nameOf(id)))
		if _, _, err := cl.ProducerID(ctx); err != nil {
			w.t.Fatalf("take %s over: %v", id, err)
		}
	}
	w.k.stableEnds(ctx, "__consumer_offsets")
	ends := w.k.stableEnds(ctx, killedTopics...)
	w.check(w.reader.records(ctx, w.t, ends))
	w.checkOffsets(ctx, w.check(newTransactionReader(ctx, w.k, killedTopics, kgo.FetchIsolationLevel(kgo.ReadCommitted())).records(ctx, w.t, ends)))
	if w.t.Failed() {
		w.explain(newTransactionReader(ctx, w.k, killedTopics).records(ctx, w.t, ends))
	}
}

// stableEnds returns where topics end. Those who read what is committed must come as far.
func (k *killed) stableEnds(ctx context.Context, topics ...string) kadm.ListedOffsets {
	k.t.Helper()
	adm := k.admin()
	ends, err := adm.ListEndOffsets(ctx, topics...)
	if err != nil {
		k.t.Fatal(err)
	}
	stable, err := adm.ListCommittedOffsets(ctx, topics...)
	if err != nil {
		k.t.Fatal(err)
	}
	ends.Each(func(o kadm.ListedOffset) {
		if at, _ := stable.Lookup(o.Topic, o.Partition); o.Err != nil || at.Offset != o.Offset {
			k.t.Errorf("%s-%d ends at %d (%v), for readers of committed records at %d (%v)", o.Topic, o.Partition, o.Offset, o.Err, at.Offset, at.Err)
		}
	})
	return ends
}

// check compares the records that are read with what the producers have said, and returns the committed transactions in
// the order in which those of one id were committed.
func (w *killedTransactions) check(records []*kgo.Record) (committed []*seenTransaction) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := map[int64]*seenTransaction{}
	for _, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		var x seenTransaction
		var i int
		if _, err := fmt.Sscan(string(r.Value), &x.name, &x.number, &i, &x.total, &x.groups); err != nil {
			w.t.Fatalf("record %q: %v", r.Value, err)
		}
		if seen[x.number] == nil {
			x.found = map[int]int{}
			seen[x.number] = &x
		}
		if i == 0 { // it is in the same partition for all of an id
			committed = append(committed, seen[x.number])
		}
		seen[x.number].found[i]++
	}
	for number, said := range w.outcome {
		if said == "committed" && seen[number] == nil {
			seen[number] = &seenTransaction{total: 1}
		}
	}
	for number, x := range seen {
		read, said := 0, w.outcome[number]
		for _, n := range x.found {
			read += n
		}
		if read != x.total || len(x.found) != x.total || said != "commit" && said != "committed" {
			w.wrong[number] = true
			w.t.Errorf("transaction %d: records read %v, of %d; its producer said %q", number, x.found, x.total, said)
		}
	}
	return committed
}

// explain logs where the records of transactions are that failed, and how each ended there.
func (w *killedTransactions) explain(records []*kgo.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for number := range w.wrong {
		w.t.Logf("transaction %d, its producer said %q:", number, w.outcome[number])
		for i, r := range records {
			if r.Attrs.IsControl() || !strings.Contains(string(r.Value), fmt.Sprintf(" %d ", number)) {
				continue
			}
			end := "open"
			for _, m := range records[i:] {
				if m.Attrs.IsControl() && m.Topic == r.Topic && m.Partition == r.Partition && m.ProducerID == r.ProducerID {
					end = fmt.Sprintf("marker at %d with epoch %d, key %v", m.Offset, m.ProducerEpoch, m.Key)
					break
				}
			}
			w.t.Logf("  %s-%d at %d: %q of producer %d, epoch %d; %s", r.Topic, r.Partition, r.Offset, r.Value, r.ProducerID, r.ProducerEpoch, end)
		}
	}
}

// A seenTransaction is one of which records are read.
type seenTransaction struct {
	name   string // the transactional id
	number int64
	total  int         // records
	found  map[int]int // how often each was read
	groups string      // that it commits an offset of, by their digits, after a "g"
}

// checkOffsets compares the offsets of groups with those of the last committed transactions.
func (w *killedTransactions) checkOffsets(ctx context.Context, committed []*seenTransaction) {
	want := map[string]int64{}
	for _, x := range committed {
		for _, digit := range x.groups[1:] {
			want[groupOf(x.name, int(digit-'0'))] = x.number
		}
	}
	if len(want) == 0 {
		w.t.Error("no transaction has committed an offset")
	}
	for group, offset := range want {
		got, err := w.k.admin().FetchOffsets(ctx, group)
		if err != nil {
			w.t.Fatal(err)
		}
		if at, _ := got.Lookup(killedTopics[0], 0); at.At != offset {
			w.t.Errorf("offset of %s is %d, want that of transaction %d", group, at.At, offset)
		}
	}
}

func (w *killedTransactions) figures() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := map[string]int{}
	for _, said := range w.outcome {
		count[said]++
	}
	w.relay.mu.Lock()
	defer w.relay.mu.Unlock()
	late := map[string]int{}
	for key, n := range w.relay.late {
		late[kmsg.NameForKey(key)] = n
	}
	return fmt.Sprintf("%d producers, %d of them killed; %d transactions committed, %d aborted, %d without an answer; requests in the next transaction: %v",
		w.runs, w.kills, count["committed"], count["aborted"], count["commit"]+count["abort"], late)
}

// A transactionReader reads from the beginning on, whatever happens to the broker. kgo may tell it after a restart that
// records were lost: it takes the leader epoch of the last record that it has returned for that of its position, which may
// be behind aborted records of a later epoch. It goes back to the end of the earlier one, which does no harm.
type transactionReader struct {
	mu    sync.Mutex
	all   []*kgo.Record              // markers included
	plain int                        // of them that are none
	next  map[string]map[int32]int64 // offsets, by topic and partition
	more  chan struct{}              // room for one: there is something new
}

func newTransactionReader(ctx context.Context, k *killed, topics []string, opts ...kgo.Opt) *transactionReader {
	from := map[string]map[int32]kgo.Offset{}
	r := &transactionReader{next: map[string]map[int32]int64{}, more: make(chan struct{}, 1)}
	for _, topic := range topics {
		from[topic], r.next[topic] = map[int32]kgo.Offset{}, map[int32]int64{}
		for p := range int32(killedPartitions) {
			from[topic][p] = kgo.NewOffset().At(0)
		}
	}
	cl := k.client(append(opts, kgo.ConsumePartitions(from), kgo.KeepControlRecords(), kgo.FetchMaxWait(50*time.Millisecond))...)
	go func() {
		for {
			fs := cl.PollFetches(ctx)
			if fs.IsClientClosed() || ctx.Err() != nil {
				return
			}
			r.took(fs)
		}
	}()
	return r
}

func (r *transactionReader) took(fs kgo.Fetches) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fs.EachRecord(func(rec *kgo.Record) {
		r.next[rec.Topic][rec.Partition] = rec.Offset + 1
		if r.all = append(r.all, rec); !rec.Attrs.IsControl() {
			r.plain++
		}
	})
	select {
	case r.more <- struct{}{}:
	default:
	}
}

// count is the number of records read so far, without markers.
func (r *transactionReader) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.plain
}

// awaitCount waits until as many records are read.
func (r *transactionReader) awaitCount(ctx context.Context, t testing.TB, n int) {
	t.Helper()
	for r.count() < n {
		select {
		case <-r.more:
		case <-ctx.Done():
			t.Fatalf("a reader has %d records, want %d", r.count(), n)
		}
	}
}

// records waits until the reader has come to the ends, and returns what it has read.
func (r *transactionReader) records(ctx context.Context, t testing.TB, ends kadm.ListedOffsets) []*kgo.Record {
	t.Helper()
	for {
		r.mu.Lock()
		done := true
		ends.Each(func(o kadm.ListedOffset) { done = done && r.next[o.Topic][o.Partition] >= o.Offset })
		all, next := r.all, fmt.Sprint(r.next)
		r.mu.Unlock()
		if done {
			return all
		}
		select {
		case <-r.more:
		case <-ctx.Done():
			t.Fatalf("a reader does not come to the end: it is at %s", next)
		}
	}
}
