// SPDX-License-Identifier: Apache-2.0

package eventtime

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
)

// Times of all scenarios, in ms. They are short, so that many records have equal times and lie on the edges of windows.
const (
	epoch    = int64(900_000_000_000) // before the clock of a synctest bubble
	loadedAt = epoch + 86_400_000     // when a history is written to its topic
	span     = 20                     // of windows, session gaps and joins
	grace    = 15
	wrongBy  = 3_600_000 // how far a record with a wrong date is ahead
)

// A scenario is a topology with its input. It is plain data, which the model and the DSL each interpret.
type scenario struct {
	partitions int32
	inputs     []*input
	result     *step
	outputs    []string // that it reads again
}

// A timing says where the records of a topic have their event time.
type timing int

const (
	undeclared    timing = iota // in their timestamps, by default
	inTimestamps                // the same, declared
	inField                     // in a field; the timestamps are those of their arrival
	inLoadedField               // in a field; the timestamps are those of a later day
)

// An input is a topic with its records, in the order in which they were written.
type input struct {
	name    string
	timing  timing
	table   bool
	records []record
}

type record struct {
	key, text     string // without a text it is a tombstone
	at, timestamp int64
	partition     int32
	plain         bool // the value is the text alone
}

// A step is an operator with the steps that it reads.
type step struct {
	op    operator
	name  string
	from  []*step
	input *input
}

type operator string

// Streams.
const (
	streamOf      operator = "stream"
	filter        operator = "filter"
	rekey         operator = "rekey"
	merge         operator = "merge"
	joinTable     operator = "join-table"
	leftJoinTable operator = "left-join-table"
	joinStream    operator = "join"
	updatesOf     operator = "updates"
	ownByNewKey   operator = "own-by-new-key"
	byHand        operator = "by-hand" // an output that is read again, with partitions of the program's choice
	passOn        operator = "pass-on" // a step of the program's own
	slow          operator = "slow"
)

// Tables.
const (
	tableOf         operator = "table"
	toTable         operator = "to-table"
	reduce          operator = "reduce"
	joinTables      operator = "join-tables"
	joinForeign     operator = "join-foreign"
	leftJoinForeign operator = "left-join-foreign"
)

// Steps whose results wait for time. In the model only counts follow them, which do not depend on order.
const (
	windows        operator = "windows"
	sessions       operator = "sessions"
	leftJoinStream operator = "left-join"
	counts         operator = "counts"
)

// Steps that the model lacks.
const (
	joinWithGrace operator = "join-with-grace"
	sliding       operator = "sliding"
	suppressed    operator = "suppressed"
	heldBack      operator = "held-back"
	countWindows  operator = "count-windows"
	pattern       operator = "pattern"
	firstOnly     operator = "first-only"
	throttle      operator = "throttle"
	through       operator = "through"
	own           operator = "own"
	backdated     operator = "backdated"
	expiring      operator = "expiring"

	tumblingTallies operator = "tumbling-tallies"
	hoppingTallies  operator = "hopping-tallies"

	suppressedTumbling operator = "suppressed-tumbling"
	suppressedHopping  operator = "suppressed-hopping"
)

// The functions of the program.

func hash(text string) uint32     { return crc32.ChecksumIEEE([]byte(text)) }
func keyOf(text string) string    { return fmt.Sprint("k", hash(text)%5) }
func kept(text string) bool       { return hash(text)%7 != 0 }
func pair(a, b string) string     { return a + "&" + b }
func combined(a, b string) string { return fmt.Sprintf("%x", hash(a+"+"+b)) } // it depends on the order

// A generator makes a random scenario.
type generator struct {
	*rand.Rand
	*scenario
	modeled  bool  // only steps that the model has are allowed
	disorder int64 // how far a record may be behind its partition
	steps    int
}

func newScenario(seed uint64, modeled bool, disorder int64) *scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), scenario: &scenario{}, modeled: modeled, disorder: disorder}
	g.partitions = 1 << g.IntN(3)
	if g.result = g.stream(3); g.IntN(3) > 0 {
		if g.result = g.waiting(g.result); g.IntN(2) == 0 {
			g.result = g.step(counts, g.step(rekey, g.result))
		}
	}
	return g.scenario
}

// waiting adds a step whose results wait for time.
func (g *generator) waiting(in *step) *step {
	ops := []operator{windows, sessions, leftJoinStream}
	if !g.modeled {
		ops = append(ops, joinWithGrace, sliding, suppressed, heldBack, countWindows, pattern)
	}
	if g.IntN(3) == 0 {
		in = g.step([]operator{passOn, slow}[g.IntN(2)], in)
	}
	switch op := ops[g.IntN(len(ops))]; op {
	case leftJoinStream:
		return g.step(op, in, g.stream(1))
	case joinWithGrace:
		return g.step(op, in, g.source(tableOf))
	default:
		return g.step(op, in)
	}
}

// beyondTheModel adds a step that only the driver and the engine have.
func (g *generator) beyondTheModel(in *step) *step {
	switch g.IntN(22) {
	case 12:
		return g.step(rekey, g.step(ownByNewKey, g.step(merge, g.step(filter, in), g.step(rekey, in))))
	case 13:
		return g.step(own, g.step(rekey, g.step(own, g.step(merge, g.step(filter, in), g.step(rekey, in)))))
	case 14:
		rows := g.joinedWithItsOwnJoin()
		return g.step(leftJoinTable, g.step(rekey, g.step(leftJoinTable, in, rows)), rows)
	case 15:
		return g.step(rekey, g.step(own, g.step(merge, in, g.step(byHand, in))))
	case 5:
		return g.step(own, g.step(merge, g.step(filter, in), g.step(rekey, in)))
	case 6:
		return g.step(updatesOf, g.step(reduce, g.step(through, in, g.stream(1))))
	case 7:
		return g.step(joinStream, in, g.step(through, in))
	case 8:
		rows := g.step(expiring, g.stream(0))
		return g.step(leftJoinTable, g.step(rekey, g.step(leftJoinTable, in, rows)), rows)
	case 9:
		return g.step(updatesOf, g.step(expiring, in))
	case 10:
		return g.waiting(g.step(backdated, in))
	case 11:
		return g.step(merge, in, g.step(updatesOf, g.step(reduce, g.step(updatesOf, g.joinedWithItsOwnJoin()))))
	case 4:
		return g.step(updatesOf, g.step(reduce, g.step(merge, g.step(filter, in), g.step(rekey, in))))
	case 0:
		return g.step([]operator{firstOnly, throttle, own, through}[g.IntN(4)], in)
	case 1:
		return g.step(joinStream, in, g.step(rekey, in))
	case 2:
		return g.step(leftJoinTable, in, g.step(reduce, g.step(rekey, in)))
	case 3:
		return g.step(updatesOf, g.step(reduce, g.step(updatesOf, g.foreignJoin(g.step(toTable, in)))))
	}
	return g.waiting(in)
}

func (g *generator) foreignJoin(left *step) *step { return g.foreignJoinWith(left, g.table(0)) }

func (g *generator) joinedWithItsOwnJoin() *step {
	rows := g.table(0)
	return g.step(joinTables, rows, g.foreignJoin(rows))
}

func (g *generator) foreignJoinWith(left, right *step) *step {
	return g.step([]operator{joinForeign, leftJoinForeign}[g.IntN(2)], left, right)
}

func (g *generator) step(op operator, from ...*step) *step {
	g.steps++
	s := &step{op: op, name: fmt.Sprint(op, "-", g.steps), from: from}
	if op == through || op == byHand {
		g.outputs = append(g.outputs, s.name)
	}
	return s
}

func (g *generator) stream(depth int) *step {
	if depth == 0 {
		return g.source(streamOf)
	}
	in := g.stream(depth - 1)
	if !g.modeled && g.IntN(4) == 0 {
		return g.beyondTheModel(in)
	}
	switch g.IntN(14) {
	case 10:
		return g.step(leftJoinTable, in, g.joinedWithItsOwnJoin())
	case 8: // one table on both sides of a join by foreign key
		rows := g.table(0)
		return g.step(leftJoinTable, in, g.foreignJoinWith(rows, rows))
	case 9: // two such joins with one right table
		rows := g.table(0)
		return g.step(leftJoinTable, in, g.foreignJoinWith(g.foreignJoinWith(g.table(0), rows), rows))
	case 6: // a table on both sides of a repartition topic
		rows := g.table(0)
		return g.step(leftJoinTable, g.step(rekey, g.step(leftJoinTable, in, rows)), rows)
	case 7: // a table and its join by foreign key
		rows := g.table(0)
		return g.step(leftJoinTable, g.step(leftJoinTable, in, rows), g.foreignJoin(rows))
	case 0:
		return g.step(filter, in)
	case 1:
		return g.step(merge, in, g.stream(g.IntN(depth)))
	case 2:
		return g.step(joinTable, in, g.table(g.IntN(depth+1)))
	case 3:
		return g.step(leftJoinTable, in, g.table(g.IntN(depth+1)))
	case 4:
		return g.step(joinStream, in, g.stream(0))
	case 5:
		return g.step(updatesOf, g.step(reduce, in))
	}
	return g.step(rekey, in)
}

func (g *generator) table(depth int) *step {
	switch choice := g.IntN(4); {
	case depth == 0:
	case choice == 0:
		return g.step(toTable, g.stream(depth-1))
	case choice == 1:
		return g.step(reduce, g.stream(depth-1))
	case choice == 2:
		return g.foreignJoin(g.table(depth - 1))
	}
	return g.source(tableOf)
}

// source adds a topic. Its name is random, so that names do not follow the order of the topology.
func (g *generator) source(op operator) *step {
	s := g.step(op)
	s.input = &input{name: fmt.Sprintf("%c%d", 'a'+g.IntN(26), g.steps), timing: timing(g.IntN(4)), table: op == tableOf}
	now, pace := epoch+g.Int64N(50), 1+g.Int64N(16)
	for i := range int64(g.IntN(60)) {
		now += g.Int64N(pace)
		r := record{key: fmt.Sprint("k", min(g.IntN(5), g.IntN(5))), text: fmt.Sprint(s.input.name, ".", i), at: now}
		if g.IntN(4) == 0 {
			r.at -= g.Int64N(g.disorder + 1)
		}
		if s.input.table && g.IntN(6) == 0 {
			r.text = ""
		}
		r.timestamp = map[timing]int64{undeclared: r.at, inTimestamps: r.at, inField: now, inLoadedField: loadedAt + i}[s.input.timing]
		r.partition = partitionOf(r.key, g.partitions)
		s.input.records = append(s.input.records, r)
	}
	if all := s.input.records; len(all) > 0 && !s.input.table && g.IntN(4) == 0 {
		i := g.IntN(len(all))
		if slices.ContainsFunc(all[i+1:], func(r record) bool { return r.partition == all[i].partition }) {
			if all[i].at += wrongBy; s.input.timing < inField {
				all[i].timestamp = all[i].at
			}
		}
	}
	g.inputs = append(g.inputs, s.input)
	return s
}

func (s *step) String() string {
	if s.input != nil {
		return fmt.Sprintf("%s %s[timing %d]", s.op, s.input.name, s.input.timing)
	}
	var from []string
	for _, f := range s.from {
		from = append(from, f.String())
	}
	return fmt.Sprintf("%s(%s)", s.op, strings.Join(from, ", "))
}
