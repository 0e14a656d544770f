// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"hash/maphash"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/task"
	"github.com/millrace/millrace/internal/runtime/topics"
)

const (
	// sampledKeys is how many records with a key are looked at of each partition, and how many
	// different keys of each topic.
	sampledKeys = 100
	// strayKeys is how many keys of a topic may lie elsewhere without a word: a program may
	// have put some records by hand.
	strayKeys = 2
	// byChance is one in how many topics may seem to be partitioned by murmur2 and is not.
	byChance = 10_000
)

// A keyCheck finds topics whose records do not meet those of other topics in a store, since
// equal keys lie in different partitions. Java's clients and this engine choose the partition
// by the murmur2 hash of the key, librdkafka by CRC-32 unless it is told otherwise.
//
// Topics may all have a partitioner of the program's own. So a topic counts as misplaced only if
// its keys lie elsewhere than murmur2 puts them and those of a topic that it meets do not.
// The samples are of all tasks of this instance.
type keyCheck struct {
	misplaced atomic.Int64 // topics

	mu     sync.Mutex
	seed   maphash.Seed
	topics map[string]*keySample
}

// A keySample is what was seen of a topic's keys.
type keySample struct {
	own, read keyCount        // by the bytes that the engine would write, and by those of the producer
	seen      map[uint64]bool // hashes of the keys
	told      bool
}

// A keyCount is how many different keys of a topic lie where murmur2 puts them, and elsewhere.
type keyCount struct{ home, away int }

// add counts a key that was read from a partition, of n.
func (c *keyCount) add(key []byte, partition, n int32) {
	if link.PartitionFor(key, n) == partition {
		c.home++
	} else {
		c.away++
	}
}

// checkKeys looks at the keys of a batch, and warns if they show that a topic is misplaced.
func (a *App) checkKeys(p link.Partition, in *progress, batch []plan.Raw) {
	known := a.topics.Load()
	group := known.Group(p.Topic)
	if !a.keys.sample(p, in, batch, known) {
		return
	}
	home, away := a.keys.judge(group, known)
	if len(away) == 0 {
		return
	}
	a.keys.misplaced.Add(int64(len(away)))
	step := ""
	if n := a.plan.Meeting(away[0], home, known.Matches); n != nil {
		step = task.Describe(n)
	}
	a.log.Warn("records with equal keys do not meet: they lie in different partitions. Most likely a producer hashes keys otherwise than Kafka's Java clients, as kcat and others on librdkafka do: "+
		"set partitioner=murmur2_random there and write the topic anew, or Repartition its stream. That also helps if its JSON keys have other spaces or another order of fields",
		"topics", away, "joined_with", home, "step", step)
}

// sample counts keys of a batch until enough are known. It reports whether there was a new one.
func (c *keyCheck) sample(p link.Partition, in *progress, batch []plan.Raw, known *topics.Set) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.topics == nil {
		c.topics, c.seed = map[string]*keySample{}, maphash.MakeSeed()
	}
	s := c.topics[p.Topic]
	if s == nil {
		s = &keySample{seen: map[uint64]bool{}}
		c.topics[p.Topic] = s
	}
	before := len(s.seen)
	for i := range batch[:min(len(batch), sampledKeys)] { // all keys may be null
		if len(s.seen) == sampledKeys {
			in.unchecked = 0
		}
		if in.unchecked == 0 {
			break
		}
		if key := batch[i].Key; key != nil {
			in.unchecked--
			read, own := known.HashedKey(p.Topic, key)
			if hash := maphash.Bytes(c.seed, own); !s.seen[hash] {
				s.seen[hash] = true
				s.own.add(own, p.Num, known.Topics[p.Topic].Partitions)
				s.read.add(read, p.Num, known.Topics[p.Topic].Partitions)
			}
		}
	}
	return len(s.seen) > before
}

// judge returns the topics of a group that are misplaced, each once, and one that is not.
func (c *keyCheck) judge(group []string, known *topics.Set) (home string, away []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own, read := make([]keyCount, len(group)), make([]keyCount, len(group))
	for i, topic := range group {
		if s := c.topics[topic]; s != nil {
			own[i], read[i] = s.own, s.read
		} else if known.Hashed(topic) {
			own[i] = keyCount{home: sampledKeys}
		}
	}
	at, misplaced := strangers(own, known.Topics[group[0]].Partitions)
	if at < 0 { // all producers may write their keys otherwise than the engine
		at, misplaced = strangers(read, known.Topics[group[0]].Partitions)
	}
	for _, i := range misplaced {
		if s := c.topics[group[i]]; !s.told {
			s.told = true
			away = append(away, group[i])
		}
	}
	if len(away) > 0 {
		home = group[at]
	}
	return home, away
}

// strangers returns which topics of a group have keys elsewhere than murmur2 puts them, if there
// is one, home, whose keys surely lie where it does. Another hash puts one key in so many
// partitions there by chance.
func strangers(group []keyCount, partitions int32) (home int, away []int) {
	home = slices.IndexFunc(group, func(c keyCount) bool {
		return c.away == 0 && math.Pow(float64(partitions), float64(c.home)) >= byChance
	})
	if home < 0 {
		return home, nil
	}
	for i, c := range group {
		if c.away > strayKeys {
			away = append(away, i)
		}
	}
	return home, away
}
