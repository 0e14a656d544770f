// SPDX-License-Identifier: Apache-2.0

package task

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// savedTimes holds the times that a task commits with its offsets, such as the highest timestamp that each operator has
// seen. A restarted task continues from them, and so treats the same records as late.
type savedTimes struct {
	live      map[string]*int64 // the variables that operators advance, by name
	committed namedTimes        // as found at the start
	resumed   bool              // committed was written by this engine
	fresh     bool              // nothing was ever committed
	number    int64             // number of the last commit that was begun
}

// A task commits its times in the metadata of its offsets. With default settings a broker accepts at most 4096 bytes of
// metadata. The metadata is the base64 encoding of
//
//	magic 2 bytes | version 1 | partition time | stream time | count uint16 | count * (name, time)
//
// Times are int64 in ms, names are 8-byte FNV-1a hashes, and all numbers are big endian. The entries are:
//
//   - the observed time of each operator, and of each store whose rows expire (storeTime);
//   - the format fingerprints of as many stores as fit (formatName);
//   - the number of the commit (numberName);
//   - the markers of an unfinished task (markStopped), and of a run to an end (markEnd).
//
// Every input repeats the task-wide entries, and the highest value found wins. An ordered input uses version 2, in
// which its cursor follows the entries.
const (
	timesMagic    = "Mr"
	timesVersion  = 1
	cursorVersion = 2
	timesHead     = len(timesMagic) + 1 + 8 + 8 + 2
	maxObserved   = 180 // entries per task, stores included, so that the metadata fits
)

// An Origin is the committed position of an input when a task starts.
type Origin struct {
	Position
	Metadata string // as committed; ignored unless this engine wrote it
}

// restore loads the positions and times that were committed with the offsets.
func (sv *savedTimes) restore(starts map[string]Origin, inputs map[string]*input, now int64) {
	sv.number = max(sv.number, now) // without a committed number, the clock keeps numbers above all earlier ones
	for topic, start := range starts {
		in := inputs[topic]
		if in == nil {
			continue
		}
		in.next = start.Position
		m, ok := decodeTimes(start.Metadata)
		if !ok {
			continue
		}
		sv.resumed = true
		in.time, in.stamp = max(m.partition, -1), namedTimes(m.observed).of(stampName)
		in.clock.now = max(in.clock.now, m.stream)
		in.clock.punctuated = max(in.clock.punctuated, namedTimes(m.observed).of(punctuatedName))
		sv.committed.raise(m.observed)
		if n, ok := m.observed[HashName(numberName)]; ok {
			sv.number = max(sv.number, n)
		}
	}
}

// resumeStores resets the times of stores to the last commit. Later times in the changelogs come from records that will
// be processed again, and would make those records late. The exception is offsets that another program has set. They
// have no times, so the times from the changelogs are kept.
func (sv *savedTimes) resumeStores(stores []statestore.Timed) {
	if !sv.fresh && !sv.resumed {
		return
	}
	for _, s := range stores {
		s.Resume(sv.committed.of(storeTime(s.Name())))
	}
}

// ObservedTime returns the time that a store had observed when the offsets of its task were committed, or NoTime.
func ObservedTime(store string, origins map[string]Origin) int64 {
	return timesOf(origins).of(storeTime(store))
}

// SettledTime returns the time up to which the rows of a store have permanently expired: no task resumes at an earlier
// time, or still has to emit such rows. It is NoTime if the offset metadata has no such time.
func SettledTime(store *plan.Store, origins map[string]Origin) int64 {
	times := timesOf(origins)
	at := times.of(storeTime(store.Name))
	if store.Rows.Sent != "" {
		at = min(at, times.of(store.Rows.Sent))
	}
	return at
}

// namedTimes holds the committed times of operators and stores, by the hashes of their names.
type namedTimes map[uint64]int64

func timesOf(origins map[string]Origin) namedTimes {
	times := namedTimes{}
	for _, origin := range origins {
		m, _ := decodeTimes(origin.Metadata)
		times.raise(m.observed)
	}
	return times
}

// raise merges in the times of one input. The highest time for each name wins.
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

// numberName is the name under which the number of the commit is stored. It cannot collide, because no node name has a
// space.
const numberName = "number of the commit"

// stampName is the name under which an input's [plan.PartitionTime].Stamp is stored. Its value differs between inputs.
const stampName = "timestamp at the partition time"

// storeTime is the name of a store's time.
func storeTime(store string) string { return "store " + store }

// observed returns the variable that is committed under a name. It starts at the committed value, or at NoTime.
func (sv *savedTimes) observed(name string) *int64 {
	at := sv.live[name]
	if at == nil {
		at = new(sv.committed.of(name))
		sv.live[name] = at
	}
	return at
}

// HashName returns the FNV-1a hash under which the name of an operator or a store is committed.
func HashName(name string) uint64 {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return h.Sum64()
}

// committedTimes is the decoded metadata of one offset.
type committedTimes struct {
	partition, stream int64
	observed          map[uint64]int64
	cursor            []byte // nil: none
}

// metadata returns the metadata to commit with an input's offset.
func (t *Task) metadata(in *input, offset int64) string {
	times := make(map[string]int64, len(t.saved.live)+len(t.stores))
	for name, at := range t.saved.live {
		times[name] = *at
	}
	for _, s := range timedStores(t.stores) {
		times[storeTime(s.Name())] = s.ObservedTime()
	}
	times[numberName] = t.saved.number
	t.chunks.markStopped(in, times)
	t.timers.mark(in, times)
	t.markEnd(in, times)
	m := committedTimes{partition: in.time, stream: in.clock.now, observed: make(map[uint64]int64, len(times)), cursor: in.cursorAt(offset)}
	for name, at := range times {
		m.observed[HashName(name)] = at
	}
	m.setFormats(t.stores)
	m.setSchemes(t.keys.all)
	if in.extracts {
		m.setIfFits(stampName, in.stamp)
	}
	return m.encode()
}

// NewMetadata returns the metadata to commit with an input's offset before the task has seen a record.
func NewMetadata() string { return Rewind{}.Metadata() }

// encode returns the metadata string.
func (m committedTimes) encode() string {
	b := make([]byte, 0, timesHead+16*len(m.observed))
	b = append(b, timesMagic...)
	if b = append(b, timesVersion); m.cursor != nil {
		b[len(timesMagic)] = cursorVersion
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

// decodeTimes parses metadata. It returns false if another program, or a later version of this engine, wrote it.
func decodeTimes(s string) (m committedTimes, ok bool) {
	b, err := base64.StdEncoding.DecodeString(s)
	if err != nil || len(b) < timesHead || string(b[:2]) != timesMagic || b[2] != timesVersion && b[2] != cursorVersion {
		return m, false
	}
	m.partition = int64(binary.BigEndian.Uint64(b[3:]))
	m.stream = int64(binary.BigEndian.Uint64(b[11:]))
	n, rest := int(binary.BigEndian.Uint16(b[19:])), b[timesHead:]
	if len(rest) < 16*n || (len(rest) > 16*n) != (b[2] == cursorVersion) {
		return committedTimes{}, false
	}
	if b[2] == cursorVersion {
		m.cursor = rest[16*n:]
	}
	m.observed = make(map[uint64]int64, n)
	for ; n > 0; n, rest = n-1, rest[16:] {
		m.observed[binary.BigEndian.Uint64(rest)] = int64(binary.BigEndian.Uint64(rest[8:]))
	}
	return m, true
}

// checkKeyIDs fails if the schema id of the stored keys has changed, because no stored row would be found again. The id
// is committed in the offset metadata, like a time.
func (sv *savedTimes) checkKeyIDs(sub *plan.Sub, hasStores bool) error {
	for _, n := range sub.Sources {
		if n.KeySchema == nil || n.KeySchema.KeyID() == 0 || !hasStores {
			continue
		}
		now, was := int64(n.KeySchema.KeyID()), sv.observed("key schema "+n.Topic)
		if *was != plan.NoTime && *was != now {
			return fmt.Errorf("the stored keys of topic %q have schema id %d, and the registry now has id %d for them: "+
				"restore the schema under its old id, or reset the application", n.Topic, *was, now)
		}
		*was = now
	}
	return nil
}
