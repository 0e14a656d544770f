// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/benchmarks/nexmark"
)

// A workload is one row of the table: a topology over an input.
type workload struct {
	name     string
	topology string // its name in benchmarks/app and Peer.java
	folded   bool   // results are coalesced and emitted once per commit, not on every update
	stores   string // memory or rocksdb
	byHand   bool   // the hand-written loop runs it too
	inside   bool   // it also runs with the broker embedded in the application
	input    input
	table    input         // the other side of a join; no records if there is none
	long     bool          // only with -all: it takes minutes
	http     string        // address at which the application serves queries; "" for none
	memory   int64         // memory limit in bytes for all sides; 0 for each side's default
	session  time.Duration // the group's session timeout; 0 for each side's default
	standbys int           // copies of each state on other instances
	size     int           // for the "growth" group: number of operators, or window size in ms or records

	query *nexmark.Query // nil outside the "nexmark" group
}

// An input is a topic that is filled before the measurement, identically for all sides. Keys are drawn uniformly with a
// fixed seed, values have 100 B, and timestamps advance by a fixed step.
type input struct {
	records  int
	keys     int
	every    int           // records that have the same timestamp
	step     time.Duration // from one timestamp to the next
	from     time.Duration // the first timestamp, after base
	once     bool          // each key once, in order: a table
	full     bool          // every key appears once, shuffled, before any key repeats
	length   int           // bytes of a value; 0: valueBytes
	spread   int           // partitions of the topic; 0: partitions
	topics   int           // number of topics; with more than one, the records go to them in turn
	settings producerSettings

	// If events is set, the input consists of the NEXMark benchmark's events of the given kind, not of the uniform
	// records described above. All fields above except records are then left unset.
	events nexmark.Generator
	kind   nexmark.Kind
}

// producerSettings define how an input is produced. The zero value means large, uncompressed batches without headers.
type producerSettings struct {
	uuids   bool   // keys have 36 bytes
	headers bool   // each record has a trace context and a content type
	codec   string // a key of compressions; the values are then text
	batch   int32  // maximum batch size in bytes before compression; 0 for the client's default
}

const (
	partitions = 4
	valueBytes = 100
	// recordOverhead is the size in bytes that a record adds to a batch besides its value: the key, lengths and deltas.
	recordOverhead = 19
	mixer          = 7_368_787 // a prime, so that its multiples modulo the number of keys cover all keys
)

// base is the timestamp of the first record, in ms. It is a whole hour, so that windows start at it, and recent, so
// that retention does not delete the input.
var base = time.Now().Add(-6 * time.Hour).Truncate(time.Hour).UnixMilli()

// prefix returns the prefix of NEXMark's topic names, or "" for another input.
func (in input) prefix() string {
	if in.events.Events == 0 {
		return ""
	}
	return fmt.Sprintf("nexmark-%d-%d", in.events.Events, in.events.Population)
}

func (in input) topic() string {
	if prefix := in.prefix(); prefix != "" {
		return in.kind.Topic(prefix)
	}
	if in.once {
		return fmt.Sprintf("table-%d-%d", in.keys, in.from.Milliseconds())
	}
	kind := "input"
	if in.full {
		kind = "full"
	}
	if in.length != 0 || in.spread != 0 {
		kind = fmt.Sprintf("%s-%d-%d", kind, in.length, in.spread)
	}
	if in.settings != (producerSettings{}) {
		kind = fmt.Sprintf("%s-%t-%t-%s-%d", kind, in.settings.uuids, in.settings.headers, in.settings.codec, in.settings.batch)
	}
	return fmt.Sprintf("%s-%d-%d-%d-%d-%d", kind, in.records, in.keys, in.every, in.step.Milliseconds(), in.from.Milliseconds())
}

// names returns the input's topic names. Each begins with in.topic().
func (in input) names() []string {
	names := []string{in.topic()}
	for i := 1; i < in.topics; i++ {
		names = append(names, fmt.Sprintf("%s.%d", names[0], i))
	}
	return names
}

func (in input) partitions() int32 { return int32(cmp.Or(in.spread, partitions)) }

// bytes returns the approximate size of the records in a log.
func (in input) bytes() int { return in.records * (cmp.Or(in.length, valueBytes) + recordOverhead) }

// all returns the records of the input.
func (in input) all() iter.Seq[nexmark.Record] {
	if in.prefix() != "" {
		return in.events.Records(in.kind)
	}
	return func(yield func(nexmark.Record) bool) {
		r := rand.New(rand.NewPCG(1, uint64(in.keys)))
		for i := range in.records {
			if key, value, at := in.record(i, r); !yield(nexmark.Record{Key: key, Value: value, Time: at}) {
				return
			}
		}
	}
}

// record returns the i-th record of the input, in newly allocated slices.
func (in input) record(i int, r *rand.Rand) (key, value []byte, timestamp int64) {
	k := i
	switch {
	case in.full && i < in.keys:
		k = int(uint64(i) * mixer % uint64(in.keys))
	case !in.once:
		k = r.IntN(in.keys)
	}
	key = fmt.Appendf(make([]byte, 0, 9), "k%08d", k)
	if in.settings.uuids {
		a, b := uint64(k+1)*0x9e3779b97f4a7c15, uint64(k+1)*0xc2b2ae3d27d4eb4f
		key = fmt.Appendf(nil, "%08x-%04x-%04x-%04x-%012x", a>>32, a>>16&0xffff, a&0xffff, b>>48, b<<16>>16)
	}
	value = make([]byte, cmp.Or(in.length, valueBytes))
	for j := 0; j+8 <= len(value); j += 8 {
		binary.BigEndian.PutUint64(value[j:], r.Uint64())
	}
	if in.settings.codec != "" {
		asText(value)
	}
	value[0] = "0123456789"[i%10] // the "pass" topology drops records that begin with 0
	return key, value, base + in.from.Milliseconds() + int64(i/in.every)*in.step.Milliseconds()
}

// asText turns random bytes into text that compresses to about a third, as JSON does.
func asText(value []byte) {
	const form = `{"order":########,"customer":"c######","status":"paid","price":###.##,"currency":"EUR","items":#}   `
	for i, random := range value {
		if value[i] = form[i%len(form)]; value[i] == '#' {
			value[i] = '0' + random%10
		}
	}
}

// headers returns the headers of the i-th record.
func (in input) headers(i int) []kgo.RecordHeader {
	if !in.settings.headers {
		return nil
	}
	return []kgo.RecordHeader{
		{Key: "traceparent", Value: fmt.Appendf(nil, "00-%032x-%016x-01", uint64(i)*mixer, i)},
		{Key: "content-type", Value: []byte("application/json")},
	}
}

// written returns a copy of the input with other producer settings.
func (in input) written(w producerSettings) input {
	in.settings = w
	return in
}

// workloads returns all workloads of the main table. scale is the fraction of the records to use: 1 for all.
func workloads(scale float64) []workload {
	n := func(records int) int { return max(1000, int(float64(records)*scale)) }
	hot := input{records: n(2_000_000), keys: 10_000, every: 10, step: time.Millisecond}
	warm := input{records: n(1_000_000), keys: 10_000, every: 10, step: time.Millisecond}
	million := input{records: n(1_500_000), keys: n(1_000_000), every: 10, step: time.Millisecond}
	// Each key has about 100 records in a window of 10 s, so nearly every record updates a row that was used recently.
	windows := input{records: n(500_000), keys: 1_000, every: 10, step: time.Millisecond}
	batches := hot // 20,000 windows
	batches.keys = 100
	hops := input{records: n(250_000), keys: 1_000, every: 5, step: time.Millisecond}
	bursts := input{records: n(500_000), keys: 10_000, every: 10, step: 5 * time.Millisecond}
	// The table's records all precede the stream's, because Kafka Streams does not define which of two records with the
	// same timestamp a task takes first.
	users := input{records: 10_000, keys: 10_000, every: 1, from: -time.Minute, once: true}
	customers := users // more than the cache holds
	customers.records, customers.keys = million.keys, million.keys
	// The two streams never share a timestamp, so the join order is deterministic. A record matches about two records
	// of the other stream.
	left := input{records: n(250_000), keys: 25_000, every: 10, step: 2 * time.Millisecond}
	right := left
	right.from = time.Millisecond
	// Orders and their payments: each key comes once in each stream, and a window has more rows than the cache.
	orders := input{records: n(1_000_000), keys: n(1_000_000), every: 100, step: 2 * time.Millisecond, full: true}
	paidSoon, paidLate := orders, orders
	paidSoon.from, paidLate.from = 201*time.Millisecond, 4501*time.Millisecond
	visits := input{records: n(2_000_000), keys: n(1_000_000), every: 100, step: time.Millisecond}
	cold := input{records: n(30_000_000), keys: n(20_000_000), every: 10, step: time.Millisecond, full: true}
	// A row of the store takes about 40 B, so the state is four times this limit.
	coldMemory := int64(float64(200<<20) * scale)
	const usualBatch = 16 << 10 // default batch size of Kafka's Java producer
	return []workload{
		{name: "pass-through map+filter", topology: "pass", stores: "memory", byHand: true, inside: true, input: hot},
		{name: "count, 10 k keys, every update", topology: "count", stores: "rocksdb", byHand: true, inside: true, input: warm},
		{name: "count, 10 k keys, every update, in memory", topology: "count", stores: "memory", byHand: true, input: warm},
		{name: "count, 10 k keys, folded", topology: "count", folded: true, stores: "rocksdb", byHand: true, inside: true, input: hot},
		{name: "count, 10 k keys, folded, in memory", topology: "count", folded: true, stores: "memory", byHand: true, input: hot},
		{name: "count, 1 M keys, every update, in memory", topology: "count", stores: "memory", byHand: true, input: million},
		{name: "count, 1 M keys, every update", topology: "count", stores: "rocksdb", input: million},
		{name: "count, 1 M keys, folded", topology: "count", folded: true, stores: "rocksdb", input: million},
		{name: "count, 20 M keys in 200 MiB, every update", topology: "count", stores: "rocksdb", input: cold, memory: coldMemory, long: true},
		{name: "count, 20 M keys in 200 MiB, folded", topology: "count", folded: true, stores: "rocksdb", input: cold, memory: coldMemory, long: true},
		{name: "tumbling count, 10 s", topology: "tumbling", stores: "rocksdb", input: windows},
		{name: "hopping count, 60 s by 10 s", topology: "hopping", stores: "rocksdb", input: hops},
		{name: "session count, 5 s gap", topology: "session", stores: "rocksdb", input: bursts},
		// Kafka Streams has no count windows, so its side uses a Processor with a store.
		{name: "count windows of 100 records", topology: "count-window", folded: true, stores: "rocksdb", input: batches},
		{name: "stream-table join", topology: "stream-table", stores: "rocksdb", input: warm, table: users},
		{name: "stream-stream join, 5 s", topology: "stream-stream", stores: "rocksdb", input: left, table: right},
		{name: "join with a global table", topology: "stream-global", stores: "rocksdb", input: hot, table: users, long: true},
		{name: "join with a table of 1 M rows", topology: "stream-table", stores: "rocksdb", input: million, table: customers, long: true},
		{name: "join with a global table of 1 M rows", topology: "stream-global", stores: "rocksdb", input: million, table: customers, long: true},
		{name: "join, 1 M keys, partner soon", topology: "stream-stream", stores: "rocksdb", input: orders, table: paidSoon, long: true},
		{name: "join, 1 M keys, partner late", topology: "stream-stream", stores: "rocksdb", input: orders, table: paidLate, long: true},
		{name: "sliding count, 5 s", topology: "sliding", stores: "rocksdb", input: bursts, long: true},
		{name: "sessions, 1 M keys", topology: "session", stores: "rocksdb", input: visits, long: true},
		{name: "pass-through, snappy", topology: "pass", stores: "memory", byHand: true, input: hot.written(producerSettings{codec: "snappy"}), long: true},
		{name: "pass-through, 2 headers", topology: "pass", stores: "memory", byHand: true, input: hot.written(producerSettings{headers: true}), long: true},
		{name: "tumbling count, UUIDs", topology: "tumbling", stores: "rocksdb", input: windows.written(producerSettings{uuids: true}), long: true},
		{name: "count, folded, 2 headers", topology: "count", folded: true, stores: "rocksdb", input: hot.written(producerSettings{headers: true}), long: true},
		{name: "count, folded, lz4", topology: "count", folded: true, stores: "rocksdb", input: hot.written(producerSettings{codec: "lz4", batch: usualBatch}), long: true},
		{name: "count, folded, snappy", topology: "count", folded: true, stores: "rocksdb", input: hot.written(producerSettings{codec: "snappy", batch: usualBatch}), long: true},
		{name: "count, folded, zstd", topology: "count", folded: true, stores: "rocksdb", input: hot.written(producerSettings{codec: "zstd", batch: usualBatch}), long: true},
		{name: "count, folded, batches of 3", topology: "count", folded: true, stores: "rocksdb", input: warm.written(producerSettings{batch: 512}), long: true},
	}
}

// records returns the number of records that a run of the workload processes and commits.
func (w workload) records() int {
	if w.topology == "stream-global" { // a global table has no offsets in the group
		return w.input.records
	}
	return w.input.records + w.table.records
}

// chosen returns the workloads whose topology or name is in names, or all if names is empty. A long workload is
// included only if long is set or names has its name.
func chosen(all []workload, names []string, long bool) []workload {
	return slices.DeleteFunc(all, func(w workload) bool {
		if len(names) > 0 && !slices.Contains(names, w.topology) && !slices.Contains(names, w.name) {
			return true
		}
		return w.long && !long && !slices.Contains(names, w.name)
	})
}
