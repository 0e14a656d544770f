// SPDX-License-Identifier: Apache-2.0

package task

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"

	"github.com/millrace/millrace/internal/kafka/partitioning"
	"github.com/millrace/millrace/internal/plan"
)

// A KeyRule is what a task needs to check that the records of a topic are in the partitions of their keys.
type KeyRule struct {
	Group      *plan.KeyedGroup
	Topics     []string // of the group
	Partitions int32
	// Agree returns the schemes that remain for the whole group. known are those that the task has not ruled out, and fits are
	// those that fit the record in hand. The result has none of fits if that record is misplaced.
	Agree func(known, fits partitioning.Set) (partitioning.Set, error)
	// Misplaced is called for each misplaced record.
	Misplaced func()
}

const (
	// Where topics meet, keys are encoded again to compare the bytes: the first ones, and then one in so many.
	reencodeFirst, reencodeEvery = 100, 256
	// tellingKeys is how many distinct keys show how the producers of a topic format theirs.
	tellingKeys = 8
	// manyMisplaced is how many misplaced records show, if they are over a quarter of all, that they are no exceptions.
	manyMisplaced = 100
)

// A keyCheck checks the keys of one source of one input. When one scheme remains, that costs one hash per record.
type keyCheck struct {
	*KeyRule
	t      *Task
	node   *plan.Node
	topic  string
	at     partitioning.Position
	set    partitioning.Set // the schemes that are not ruled out
	agreed bool             // the group knows set
	quick  int              // how many more records may pass by their hash alone

	placed, misplaced int
	// Distinct keys, as bits chosen by a hash, whose bytes are those that the application would write, and others.
	sameFormat, otherFormat uint64
}

// newKeyCheck returns nil if the keys of a source are not checked. Those of a backlog were placed by the rescale.
func (t *Task) newKeyCheck(in *input, n *plan.Node) *keyCheck {
	if t.cfg.Keys == nil || in.backlog {
		return nil
	}
	rule := t.cfg.Keys(n, in.topic)
	if rule == nil {
		return nil
	}
	c := &keyCheck{
		KeyRule: rule, t: t, node: n, topic: in.topic, set: t.committedTimes.schemes(n, rule.Group.Allowed),
		at: partitioning.Position{Partition: t.id.Partition, Partitions: rule.Partitions, Window: n.KeySuffix},
	}
	t.keyChecks = append(t.keyChecks, c)
	return c
}

// guard returns an input that fails to decode misplaced records.
func (c *keyCheck) guard(in plan.Input) plan.Input {
	decode := in.Decode
	in.Decode = func(r *plan.Raw, before plan.PartitionTime) (int64, error) {
		timestamp, err := decode(r, before)
		if err == nil {
			err = c.check(r)
		}
		return timestamp, err
	}
	in.Take = c.guardTake(in.Take)
	return in
}

// guardTake leaves the records that need a closer look to Decode.
func (c *keyCheck) guardTake(take plan.Take) plan.Take {
	if take == nil {
		return nil
	}
	return func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
		if c.t.current.Fetched != nil || !c.passes(r.Key) {
			return false, nil
		}
		return take(r, partitionTime, streamTime)
	}
}

func (c *keyCheck) passes(key []byte) bool {
	if key == nil {
		return true
	}
	if c.quick == 0 || c.set.Fitting(key, c.at) != c.set {
		return false
	}
	c.quick--
	c.placed++
	return true
}

// check returns an error for a misplaced key. A [*RecordError] ends the application whatever its policy.
func (c *keyCheck) check(r *plan.Raw) error {
	key := r.Key
	intercepted := c.t.current.Fetched != nil
	if intercepted { // the fetched bytes have chosen the partition
		key = c.t.current.AsFetched().Key
	}
	if c.passes(key) {
		return nil
	}
	hashed := key
	c.quick = math.MaxInt
	if (len(c.Topics) > 1 || c.node.KeySchema != nil) && !intercepted {
		var err error
		if hashed, err = c.compareFormat(r); err != nil {
			return c.stop(err)
		}
	}
	fits := c.set.Fitting(hashed, c.at)
	if !c.agreed || c.set.Splits(fits) {
		set, err := c.Agree(c.set, fits)
		if err != nil {
			return c.stop(err)
		}
		c.set, c.agreed = set, true
	}
	if c.set&fits != 0 {
		c.placed++
		return nil
	}
	c.Misplaced()
	c.misplaced++
	err := c.explain(key, hashed)
	if !c.Group.Declared && c.misplaced >= manyMisplaced && 3*c.misplaced > c.placed {
		return c.stop(fmt.Errorf("%d of %d records are misplaced, too many for the policy: %w", c.misplaced, c.misplaced+c.placed, err))
	}
	return err
}

func (c *keyCheck) stop(err error) error { return c.t.recordError(c.node, plan.Decoding, err) }

// compareFormat returns the bytes whose hash must fit the partition. Equal keys can have different bytes, as JSON with and
// without spaces, or with two schema ids. A repartition topic has the application's bytes; named topics must agree with each other.
func (c *keyCheck) compareFormat(r *plan.Raw) (hashed []byte, _ error) {
	key, own := r.Key, c.node.WrittenKey(r)
	seen := &c.sameFormat
	if !bytes.Equal(own, key) {
		seen = &c.otherFormat
	}
	*seen |= 1 << (crc32.ChecksumIEEE(key) % 64)
	repartitioned := c.Group.Repartition != nil
	if c.quick = reencodeEvery; c.placed < reencodeFirst || repartitioned && c.otherFormat != 0 {
		c.quick = 0
	}
	if repartitioned {
		return own, nil
	}
	for _, peer := range c.t.keyChecks {
		if peer.Group == c.Group && (c.differs(peer) || peer.differs(c)) {
			return nil, fmt.Errorf("the producers of %q format their keys differently, as JSON with other spaces or another order of fields, or with other schema ids, "+
				"so equal keys are in different partitions: have them write the same bytes, or Repartition the streams", c.Topics)
		}
	}
	return key, nil
}

// differs reports whether c has seen the application's format of keys, and peer another one. Without a schema that takes
// several keys, since one producer may agree with the application on some keys only, as in escaping characters.
func (c *keyCheck) differs(peer *keyCheck) bool {
	if c.node.KeySchema != nil {
		return c.sameFormat != 0 && peer.otherFormat != 0
	}
	return c.otherFormat|peer.sameFormat == 0 && min(bits.OnesCount64(c.sameFormat), bits.OnesCount64(peer.otherFormat)) >= tellingKeys
}

// explain gives the cause of a misplaced key, and the cures.
func (c *keyCheck) explain(key, hashed []byte) error {
	const shown = 100
	text := fmt.Sprintf("key %q is in the wrong partition, where it would miss the other records of its key: ", key[:min(len(key), shown)])
	switch {
	case c.Group.Repartition != nil:
		text += fmt.Sprintf("the topic meets repartition topic %q, which is partitioned by %s", c.Group.Repartition.Topic, c.set)
	case c.Group.Declared:
		text += fmt.Sprintf("the keys of %q are declared to be partitioned by %s", c.Topics, c.set)
	case c.set == c.Group.Allowed:
		text += fmt.Sprintf("it does not fit %s", c.set)
	default:
		text += fmt.Sprintf("the other keys of %q are partitioned by %s", c.Topics, c.set)
	}
	forms := partitioning.All
	if c.at.Window == 0 {
		forms = partitioning.KeyOnly
	}
	switch others := forms.Fitting(key, c.at) &^ c.set; {
	case !bytes.Equal(key, hashed):
		text += fmt.Sprintf(", and the application formats this key as %q", hashed[:min(len(hashed), shown)])
	case others != 0:
		text += fmt.Sprintf(", and this one fits %s", others)
	}
	return errors.New(text + ". Repartition the stream before it is joined or aggregated, or write the topic with one partitioner and one number of partitions " +
		"(kcat and other librdkafka clients use crc32 unless they have partitioner=murmur2_random). Declare a partitioner of your own with PartitionedBy(topic.Custom)")
}

// schemesName is the name under which the schemes that a source has ruled out are committed. Their number only grows, so
// the highest value counts, as with times.
func schemesName(source *plan.Node) string {
	if source.Pattern != nil {
		return "partitioners " + source.Pattern.Expr
	}
	return "partitioners " + source.Topic
}

// schemes returns the allowed schemes that a source has not ruled out. If that is none, the topology overrules it.
func (n namedTimes) schemes(source *plan.Node, allowed partitioning.Set) partitioning.Set {
	if left := allowed &^ partitioning.Set(max(n.of(schemesName(source)), 0)); left != 0 {
		return left
	}
	return allowed
}

// CommittedSchemes returns the allowed schemes that a source had not ruled out when the metadata of an offset was committed.
func CommittedSchemes(metadata string, source *plan.Node, allowed partitioning.Set) partitioning.Set {
	m, _ := decodeTimes(metadata)
	return namedTimes(m.observed).schemes(source, allowed)
}

// setSchemes notes the schemes that sources have ruled out, as far as there is room.
func (m committedTimes) setSchemes(checks []*keyCheck) {
	for _, c := range checks {
		if name := schemesName(c.node); c.set != c.Group.Allowed {
			m.setIfRoom(name, m.observed[HashName(name)]|int64(c.Group.Allowed&^c.set))
		}
	}
}
