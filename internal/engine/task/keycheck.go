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

// keyChecks detects records that are in the wrong partition. A join or an aggregate needs all records of a key in one
// partition, but producers may use different partitioners, called schemes here. The check starts with all allowed
// schemes, and rules out each scheme that a record does not fit.
type keyChecks struct {
	all []*keyCheck

	ruleOf  func(source *plan.Node, topic string) *KeyRule // see [Config].Keys
	current *plan.Current
	policy  *errorPolicy
}

// A KeyRule is what a task needs to check that the records of a topic are in the partitions of their keys.
type KeyRule struct {
	Group      *plan.KeyedGroup
	Topics     []string // of the group
	Partitions int32
	// Agree returns the partitioning schemes that are still possible for the whole group. known is the set that the
	// task has not ruled out, and fits is the set that fits the current record. The result is disjoint from fits if the
	// record is in the wrong partition.
	Agree func(known, fits partitioning.Set) (partitioning.Set, error)
	// Misplaced is called for each record in the wrong partition.
	Misplaced func()
}

const (
	// In a group of several topics, some keys are decoded and encoded again, to check that producers use the same
	// bytes. That is done for the first reencodeFirst keys, and then for one in reencodeEvery.
	reencodeFirst, reencodeEvery = 100, 256
	// formatSampleKeys is the number of distinct keys needed to conclude how the producers of a topic format keys.
	formatSampleKeys = 8
	// manyMisplaced is the number of misplaced records that stops the application, if they are also over a quarter of
	// all records.
	manyMisplaced = 100
)

// A keyCheck checks the keys of one source of one input. When one scheme remains, that costs one hash per record.
type keyCheck struct {
	*KeyRule
	current *plan.Current
	policy  *errorPolicy
	peers   *keyChecks
	node    *plan.Node
	topic   string
	at      partitioning.Position
	set     partitioning.Set // the schemes that are not ruled out
	agreed  bool             // set has been agreed with the group
	quick   int              // how many more records are checked by their hash alone

	placed, misplaced int
	// Two small Bloom filters: the keys whose bytes equal the application's own encoding, and the keys whose bytes
	// differ.
	sameFormat, otherFormat uint64
}

// add returns a new check for a source, or nil if its keys are not checked. A backlog (see backlog.go) is not
// checked, because the rescale chose its partitions.
func (kc *keyChecks) add(in *input, n *plan.Node, committed namedTimes) *keyCheck {
	if kc.ruleOf == nil || in.backlog {
		return nil
	}
	rule := kc.ruleOf(n, in.topic)
	if rule == nil {
		return nil
	}
	c := &keyCheck{
		KeyRule: rule, current: kc.current, policy: kc.policy, peers: kc,
		node: n, topic: in.topic, set: committed.schemes(n, rule.Group.Allowed),
		at: partitioning.Position{Partition: in.partition, Partitions: rule.Partitions, Window: n.KeySuffix},
	}
	kc.all = append(kc.all, c)
	return c
}

// guard wraps a source so that decoding fails for misplaced records.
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

// guardTake wraps the fast path so that it leaves records that need the full check to Decode.
func (c *keyCheck) guardTake(take plan.Take) plan.Take {
	if take == nil {
		return nil
	}
	return func(r *plan.Raw, partitionTime, streamTime *int64) (bool, error) {
		if c.current.Fetched != nil || !c.passes(r.Key) {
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

// check returns an error for a misplaced key. If the error is a [*RecordError], it ends the application regardless of
// the error policy.
func (c *keyCheck) check(r *plan.Raw) error {
	key := r.Key
	intercepted := c.current.Fetched != nil
	if intercepted { // the partition was chosen from the bytes as fetched
		key = c.current.AsFetched().Key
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

func (c *keyCheck) stop(err error) error { return c.policy.recordError(c.node, plan.Decoding, err) }

// compareFormat returns the bytes whose hash must match the partition. Equal keys can have different bytes, such as
// JSON with and without spaces, or with two schema ids. If the group has a repartition topic, the application's own
// encoding decides. Otherwise the group's topics must agree with each other.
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
	for _, peer := range c.peers.all {
		if peer.Group == c.Group && (c.differs(peer) || peer.differs(c)) {
			return nil, fmt.Errorf("the producers of %q format their keys differently, as JSON with other spaces or another order of fields, or with other schema ids, "+
				"so equal keys are in different partitions: have them write the same bytes, or Repartition the streams", c.Topics)
		}
	}
	return key, nil
}

// differs reports whether c has seen keys in the application's format and peer has seen another format. Without a
// schema this takes several keys, because a producer may match the application on some keys only, for example when it
// escapes characters differently.
func (c *keyCheck) differs(peer *keyCheck) bool {
	if c.node.KeySchema != nil {
		return c.sameFormat != 0 && peer.otherFormat != 0
	}
	return c.otherFormat|peer.sameFormat == 0 && min(bits.OnesCount64(c.sameFormat), bits.OnesCount64(peer.otherFormat)) >= formatSampleKeys
}

// explain returns an error with the cause of a misplaced key and the possible fixes.
func (c *keyCheck) explain(key, hashed []byte) error {
	const shown = 100
	text := fmt.Sprintf("key %q is in the wrong partition, where it would miss the other records of its key: ", key[:min(len(key), shown)])
	switch {
	case c.Group.Repartition != nil:
		text += fmt.Sprintf("the topic is co-partitioned with repartition topic %q, which is partitioned by %s", c.Group.Repartition.Topic, c.set)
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

// schemesName is the name under which a source commits the bit set of the schemes that it has ruled out. If several
// inputs have committed a value, the highest wins. That is right because the set only grows.
func schemesName(source *plan.Node) string {
	if source.Pattern != nil {
		return "partitioners " + source.Pattern.Expr
	}
	return "partitioners " + source.Topic
}

// schemes returns the allowed schemes that a source has not ruled out. If it has ruled out all of them, the topology's
// declaration wins and all allowed schemes are returned.
func (n namedTimes) schemes(source *plan.Node, allowed partitioning.Set) partitioning.Set {
	if left := allowed &^ partitioning.Set(max(n.of(schemesName(source)), 0)); left != 0 {
		return left
	}
	return allowed
}

// CommittedSchemes returns the allowed schemes that a source had not ruled out when the metadata of an offset was
// committed.
func CommittedSchemes(metadata string, source *plan.Node, allowed partitioning.Set) partitioning.Set {
	m, _ := decodeTimes(metadata)
	return namedTimes(m.observed).schemes(source, allowed)
}

// setSchemes adds the schemes that sources have ruled out, as far as they fit.
func (m committedTimes) setSchemes(checks []*keyCheck) {
	for _, c := range checks {
		if name := schemesName(c.node); c.set != c.Group.Allowed {
			m.setIfFits(name, m.observed[HashName(name)]|int64(c.Group.Allowed&^c.set))
		}
	}
}
