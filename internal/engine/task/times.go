// SPDX-License-Identifier: Apache-2.0

package task

import (
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// What a task knows of time is committed in the metadata of its offsets, a string
// of at most 4096 bytes on a broker with default settings: in base64
//
//	magic 2 bytes | version 1 | partition time | stream time | count uint16 | count * (name, time)
//
// with times as int64 in ms and names as their FNV-1a hash in 8 bytes, big endian:
// those of operators, and those of stores whose rows expire, which storeTime makes. Under
// the names that storeForm makes stand the forms of stores in place of times, as many as
// there is room for, and under that of numberName the number of the commit. See also markStopped.
// Every input has the task's part; the highest of what is found counts. Version 2 is that of a hop, whose cursor follows.
const (
	timesMagic   = "Mr"
	timesVersion = 1
	hopVersion   = 2
	timesHead    = len(timesMagic) + 1 + 8 + 8 + 2
	maxObserved  = 180 // in one task, stores included: so that the string fits
)

// An Origin is where an input stands at the start of a task.
type Origin struct {
	Position
	Metadata string // as committed with it; what is not the engine's is ignored
}

// restoreTimes goes on with the times that were committed with the offsets.
func (t *Task) restoreTimes(starts map[string]Origin) {
	t.number = max(t.number, t.now) // of a task that has none yet: higher than those that it had before
	for topic, start := range starts {
		in := t.byTopic[topic]
		if in == nil {
			continue
		}
		in.next = start.Position
		m, ok := decodeTimes(start.Metadata)
		if !ok {
			continue
		}
		t.resumed = true
		in.time, in.stamp = max(m.partition, -1), namedTimes(m.observed).of(stampName)
		in.clock.now = max(in.clock.now, m.stream)
		in.clock.punctuated = max(in.clock.punctuated, namedTimes(m.observed).of(punctuatedName))
		t.committedTimes.raise(m.observed)
		if n, ok := m.observed[HashName(numberName)]; ok {
			t.number = max(t.number, n)
		}
	}
}

// resume sets the times of stores back to the last commit: what changelogs say beyond
// it comes from records that are processed again, and would be late. Offsets without
// metadata of ours were set by somebody else, and say nothing: then the changelogs
// are believed.
func (t *Task) resume() {
	if !t.fresh && !t.resumed {
		return
	}
	for _, s := range t.timedStores() {
		s.Resume(t.committedTimes.of(storeTime(s.Name())))
	}
}

// ObservedTime returns the time that a store had observed when the offsets of its task were committed, or NoTime.
func ObservedTime(store string, origins map[string]Origin) int64 {
	return timesOf(origins).of(storeTime(store))
}

// SettledTime returns the time by which rows of a store have expired for good: no task resumes at an earlier one, or has
// such rows still to send. It is NoTime if the offsets do not tell.
func SettledTime(store *plan.Store, origins map[string]Origin) int64 {
	times := timesOf(origins)
	at := times.of(storeTime(store.Name))
	if store.Rows.Sent != "" {
		at = min(at, times.of(store.Rows.Sent))
	}
	return at
}

// namedTimes are the committed times of steps and stores, by the hashes of their names.
type namedTimes map[uint64]int64

func timesOf(origins map[string]Origin) namedTimes {
	times := namedTimes{}
	for _, origin := range origins {
		m, _ := decodeTimes(origin.Metadata)
		times.raise(m.observed)
	}
	return times
}

// raise adds the times of one input. The highest of each name counts.
func (n namedTimes) raise(observed map[uint64]int64) {
	for name, at := range observed {
		if old, ok := n[name]; !ok || at > old {
			n[name] = at
		}
	}
}

// of returns the time of a name, or NoTime.
func (n namedTimes) of(name string) int64 {
	if at, ok := n[HashName(name)]; ok {
		return at
	}
	return plan.NoTime
}

// timedStores lists the stores whose rows expire.
func (t *Task) timedStores() []state.Timed {
	var list []state.Timed
	for _, s := range t.stores {
		if s, ok := s.(state.Timed); ok {
			list = append(list, s)
		}
	}
	return list
}

// numberName stands for the number of the commit: no node has a name with a space.
const numberName = "number of the commit"

// stampName stands for the Stamp of an input's [plan.PartitionTime]. Unlike the other names, it differs between inputs.
const stampName = "timestamp at the partition time"

// storeTime is the name of a store's time.
func storeTime(store string) string { return "store " + store }

func (t *Task) observed(name string) *int64 {
	at := t.times[name]
	if at == nil {
		at = new(t.committedTimes.of(name))
		t.times[name] = at
	}
	return at
}

// HashName is the FNV-1a hash of the name of a step or a store, as it is committed.
func HashName(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

type committedTimes struct {
	partition, stream int64
	observed          map[uint64]int64
	cursor            []byte // nil: none
}

// metadata is what is committed with an input's offset.
func (t *Task) metadata(in *input, offset int64) string {
	times := make(map[string]int64, len(t.times)+len(t.stores))
	for name, at := range t.times {
		times[name] = *at
	}
	for _, s := range t.timedStores() {
		times[storeTime(s.Name())] = s.ObservedTime()
	}
	times[numberName] = t.number
	t.markStopped(in, times)
	t.markTimers(in, times)
	m := committedTimes{partition: in.time, stream: in.clock.now, observed: make(map[uint64]int64, len(times)), cursor: in.cursorAt(offset)}
	for name, at := range times {
		m.observed[HashName(name)] = at
	}
	m.setForms(t.stores)
	m.setSchemes(t.keyChecks)
	if in.extracts {
		m.setIfRoom(stampName, in.stamp)
	}
	return m.encode()
}

// NewMetadata is what is committed with an input's offset before the task has seen a record.
func NewMetadata() string {
	return committedTimes{partition: plan.NoTime, stream: plan.NoTime}.encode()
}

// encode makes metadata.
func (m committedTimes) encode() string {
	b := make([]byte, 0, timesHead+16*len(m.observed))
	b = append(b, timesMagic...)
	if b = append(b, timesVersion); m.cursor != nil {
		b[len(timesMagic)] = hopVersion
	}
	b = binary.BigEndian.AppendUint64(b, uint64(m.partition))
	b = binary.BigEndian.AppendUint64(b, uint64(m.stream))
	b = binary.BigEndian.AppendUint16(b, uint16(len(m.observed)))
	for _, name := range slices.Sorted(maps.Keys(m.observed)) {
		b = binary.BigEndian.AppendUint64(b, name)
		b = binary.BigEndian.AppendUint64(b, uint64(m.observed[name]))
	}
	return base64.StdEncoding.EncodeToString(append(b, m.cursor...))
}

// decodeTimes reads metadata. false: it is not of this engine, or of a later version.
func decodeTimes(s string) (m committedTimes, ok bool) {
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil || len(b) < timesHead || string(b[:2]) != timesMagic || b[2] != timesVersion && b[2] != hopVersion {
		return m, false
	}
	m.partition = int64(binary.BigEndian.Uint64(b[3:]))
	m.stream = int64(binary.BigEndian.Uint64(b[11:]))
	n, rest := int(binary.BigEndian.Uint16(b[19:])), b[timesHead:]
	if len(rest) < 16*n || (len(rest) > 16*n) != (b[2] == hopVersion) {
		return committedTimes{}, false
	}
	if b[2] == hopVersion {
		m.cursor = rest[16*n:]
	}
	m.observed = make(map[uint64]int64, n)
	for ; n > 0; n, rest = n-1, rest[16:] {
		m.observed[binary.BigEndian.Uint64(rest)] = int64(binary.BigEndian.Uint64(rest[8:]))
	}
	return m, true
}
