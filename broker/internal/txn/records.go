// SPDX-License-Identifier: Apache-2.0

package txn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/machine"
)

// The state record of a transactional id is Kafka's TransactionLogValue, version 1. Extra state goes into these tagged
// fields, which Kafka ignores:
const (
	// tagEnds is set in the state PrepareCommit. It holds the end offset of each partition, as an int64.
	tagEnds = 1000
	// tagUnsettled describes the last commit while its markers may not be on disk. It holds a nested value with the
	// producer, the topics and tagEnds.
	tagUnsettled = 1001
	// tagBefore holds the previous owner: its producer id as an int64, and its epoch as an int16.
	tagBefore = 1002

	recordVersion = 1 // the version that is written, and the newest that can be read
)

var errOtherPartitions = errors.New("offsets of other partitions")

func tombstone(id string) machine.Record {
	k := kmsg.TxnMetadataKey{TransactionalID: id}
	return machine.Record{Key: k.AppendTo(nil)}
}

// record encodes the current state of t.
func (t *transaction) record() machine.Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version = recordVersion
	v.ProducerID, v.ProducerEpoch = t.owner.id, t.owner.epoch
	v.TimeoutMillis = int32(t.timeout.Milliseconds())
	v.State = kmsg.TransactionState(t.state)
	v.LastUpdateTimestamp, v.StartTimestamp = t.updated, t.started
	v.PreviousProducerID, v.NextProducerID, v.ClientTransactionVersion = t.previous.id, t.next, t.version
	v.Topics = topicsOf(t.sorted())
	if len(t.ends) > 0 {
		v.UnknownTags.Set(tagEnds, appendOffsets(nil, t.ends))
	}
	if u := t.unsettled; u != nil {
		v.UnknownTags.Set(tagUnsettled, u.encode())
	}
	if t.previous != noProducer {
		b := binary.BigEndian.AppendUint64(nil, uint64(t.previous.id))
		v.UnknownTags.Set(tagBefore, binary.BigEndian.AppendUint16(b, uint16(t.previous.epoch)))
	}
	r := tombstone(t.id)
	r.Value = v.AppendTo(nil)
	return r
}

func topicsOf(partitions []Partition) []kmsg.TxnMetadataValueTopic {
	var topics []kmsg.TxnMetadataValueTopic
	for _, p := range partitions {
		if n := len(topics); n == 0 || topics[n-1].Topic != p.Topic {
			t := kmsg.NewTxnMetadataValueTopic()
			t.Topic = p.Topic
			topics = append(topics, t)
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, p.Index)
	}
	return topics
}

func partitionsOf(topics []kmsg.TxnMetadataValueTopic) []Partition {
	var partitions []Partition
	for _, t := range topics {
		for _, p := range t.Partitions {
			partitions = append(partitions, Partition{t.Topic, p})
		}
	}
	return partitions
}

func appendOffsets(b []byte, offsets []int64) []byte {
	for _, o := range offsets {
		b = binary.BigEndian.AppendUint64(b, uint64(o))
	}
	return b
}

func (u *markedCommit) encode() []byte {
	v := kmsg.NewTxnMetadataValue()
	v.Version = recordVersion
	v.ProducerID, v.ProducerEpoch = u.by.id, u.by.epoch
	partitions, ends := make([]Partition, len(u.places)), make([]int64, len(u.places))
	for i, p := range u.places {
		partitions[i], ends[i] = p.Partition, p.Before
	}
	v.Topics = topicsOf(partitions)
	v.UnknownTags.Set(tagEnds, appendOffsets(nil, ends))
	return v.AppendTo(nil)
}

// replay applies an entry of the log.
func (c *core) replay(key, value []byte) error {
	if len(key) < 2 {
		return fmt.Errorf("key of %d bytes", len(key))
	}
	if version := binary.BigEndian.Uint16(key); version != 0 {
		return fmt.Errorf("%w: key version %d", machine.ErrPassedOver, version)
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(key); err != nil {
		return fmt.Errorf("transaction key: %w", err)
	}
	if value == nil {
		delete(c.byID, k.TransactionalID)
		return nil
	}
	t, err := decode(k.TransactionalID, value)
	if err != nil {
		return fmt.Errorf("transaction value: %w", err)
	}
	c.byID[t.id] = t
	return nil
}

// decode reads the record of an id.
func decode(id string, value []byte) (*transaction, error) {
	v, err := decodeValue(value)
	if err != nil {
		return nil, err
	}
	t := newTransaction(id)
	t.owner = producer{v.ProducerID, v.ProducerEpoch}
	t.synced = t.owner
	t.timeout = time.Duration(v.TimeoutMillis) * time.Millisecond
	t.state, t.started, t.updated, t.version = State(v.State), v.StartTimestamp, v.LastUpdateTimestamp, v.ClientTransactionVersion
	t.next = v.NextProducerID
	if t.state < Empty || t.state > CompleteAbort {
		return nil, fmt.Errorf("state %d", t.state)
	}
	for _, p := range partitionsOf(v.Topics) {
		t.partitions[p] = true
	}
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		switch {
		case tag == tagEnds:
			t.ends = decodeOffsets(b)
		case tag == tagUnsettled:
			t.unsettled, err = decodeMarkedCommit(b)
		case tag == tagBefore && len(b) == 10:
			t.previous = producer{int64(binary.BigEndian.Uint64(b)), int16(binary.BigEndian.Uint16(b[8:]))}
		}
	})
	if err == nil && len(t.ends) != 0 && len(t.ends) != len(t.partitions) {
		err = errOtherPartitions
	}
	return t, err
}

func decodeValue(value []byte) (*kmsg.TxnMetadataValue, error) {
	if len(value) < 2 || int16(binary.BigEndian.Uint16(value)) < 0 || binary.BigEndian.Uint16(value) > recordVersion {
		return nil, errors.New("unknown version")
	}
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(append([]byte(nil), value...)); err != nil { // ReadFrom keeps slices of its input
		return nil, err
	}
	return &v, nil
}

func decodeOffsets(b []byte) []int64 {
	offsets := make([]int64, len(b)/8)
	for i := range offsets {
		offsets[i] = int64(binary.BigEndian.Uint64(b[8*i:]))
	}
	return offsets
}

func decodeMarkedCommit(b []byte) (*markedCommit, error) {
	v, err := decodeValue(b)
	if err != nil {
		return nil, err
	}
	u := &markedCommit{by: producer{v.ProducerID, v.ProducerEpoch}}
	var ends []int64
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == tagEnds {
			ends = decodeOffsets(b)
		}
	})
	partitions := partitionsOf(v.Topics)
	if len(ends) != len(partitions) {
		return nil, errOtherPartitions
	}
	for i, p := range partitions {
		u.places = append(u.places, Place{p, ends[i]})
	}
	return u, nil
}
