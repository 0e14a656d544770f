// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/engine/kafkaio/batch"
	"github.com/millrace/millrace/internal/kafka/newtopic"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
)

// AnyPartition asks for the partition to be chosen from the key.
const AnyPartition int32 = -1

var (
	// ErrFenced reports that another process has joined the group with the same instance id. This process must stop.
	ErrFenced = errors.New("another process runs under the same instance id")
	// ErrConfig reports that a broker rejects a topic config, or does not know it.
	ErrConfig = newtopic.ErrConfig
	// ErrNoTransactions reports that the cluster, the user's permissions or a client option rule out transactions.
	ErrNoTransactions = errors.New("exactly-once is not possible")
	// ErrClosed reports that the cluster connection, the member or the producer has been closed.
	ErrClosed = errors.New("kafka client: closed")
)

// A Cluster is one application's connection to a Kafka cluster. Its methods may be called concurrently. Methods with a
// context wait for an unreachable broker until the context ends; Config.OnUnreachable reports such waits.
type Cluster interface {
	// ID returns the cluster id, or "" if the brokers have none.
	ID(ctx context.Context) (string, error)
	// Topics describes topics, omitting any that do not exist.
	Topics(ctx context.Context, names ...string) (map[string]Topic, error)
	// Outputs is like Topics, for topics that will be written. Brokers with automatic topic creation start to create
	// the missing ones.
	Outputs(ctx context.Context, names ...string) (map[string]Topic, error)
	// AllTopics describes all topics that the client has permission to see.
	AllTopics(ctx context.Context) (map[string]Topic, error)
	// CreateTopics creates topics. It is not an error if a topic already exists.
	CreateTopics(ctx context.Context, topics []NewTopic) error
	// Uncreated returns those of the given topics that the controller does not have, or that the client may not create.
	// Unlike Topics, it does not miss a topic that is so new that the brokers do not list it yet.
	Uncreated(ctx context.Context, names []string) ([]string, error)
	// TopicConfig returns the value of a topic config, or "" if it is unset or the client may not read it.
	TopicConfig(ctx context.Context, topic, key string) (string, error)
	// SetTopicConfigs atomically changes configs of a topic.
	SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error
	// TopicConfigs returns configs of several topics, by topic and key. A topic that does not exist has no entry, and a
	// topic whose configs the client may not read has a nil entry: see [Hidden].
	TopicConfigs(ctx context.Context, topics, keys []string) (map[string]map[string]string, error)
	// Committed returns the group's committed offsets, omitting partitions that have none.
	Committed(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// LastCommitted is like Committed, but does not wait for offsets in open transactions.
	LastCommitted(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// HighWatermarks returns the high watermarks of partitions, which include the records of open transactions.
	HighWatermarks(ctx context.Context, parts []Partition) (map[Partition]int64, error)
	// Ranges returns the log start offset and the last stable offset of each partition.
	Ranges(ctx context.Context, parts []Partition) (map[Partition]Range, error)
	// Ends returns the last stable offset of each partition with the current leader epoch, which is -1 if the broker
	// does not report it.
	Ends(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// Settled reads the high watermarks of partitions, and returns them once no transaction is open below them. Before
	// any wait, it passes the partitions with open transactions to the function waits, which may be nil.
	Settled(ctx context.Context, parts []Partition, waits func(open []Partition)) (map[Partition]Position, error)
	// Since returns the position of the first record whose timestamp is at least the given one, in ms since the Unix
	// epoch. The offset is -1 if there is no such record.
	Since(ctx context.Context, p Partition, ms int64) (Position, error)
	// EpochEnd sends OffsetForLeaderEpoch. It returns the partition's latest leader epoch that is not above the given
	// one, and the offset at which that epoch ends. Both are -1 if unknown.
	EpochEnd(ctx context.Context, p Partition, epoch int32) (Position, error)
	// DeleteRecords deletes the records before the given offsets.
	DeleteRecords(ctx context.Context, before map[Partition]int64) error
	// Limit sets the maximum batch size of a topic, in bytes. It must be called before the first record for that topic
	// is sent.
	Limit(topic string, bytes int32)
	// Members describes the group's members that are Millrace instances. During a rebalance the result may be
	// incomplete.
	Members(ctx context.Context) ([]assign.Member, error)
	// Yield removes the static member with an instance id from the group, so that the other members need not wait for
	// its session to expire. If there are no other members, it returns false and leaves the member in the group.
	Yield(ctx context.Context, instance string) (others bool, _ error)
	// Producer opens a producer. Only one goroutine may use it.
	Producer() Producer
	// TransactionalProducer opens a producer whose records become visible atomically with the input offsets that they
	// derive from. If two producers have the same id, the older one fails once the newer one has called Begin. It
	// requires Config.Transactions.
	TransactionalProducer(id string) TransactionalProducer
	// CheckTransactionLog returns [ErrNoTransactions] if the cluster has too few brokers to create or write the
	// transaction coordinators' log. It is used to explain why Begin hangs for a transactional id.
	CheckTransactionLog(ctx context.Context, id string) error
	// Fence aborts the open transactions of a dead process, so that consumers need not wait for their timeout. The
	// transactional ids are prefix plus a number. Fence counts up, starting at the argument from, until it reaches a
	// run of ids that the cluster does not know.
	Fence(ctx context.Context, prefix string, from int) error
	// Join joins the group. The callbacks in cfg may be called until Member.Leave has returned.
	Join(cfg MemberConfig) (Member, error)
	// Read opens a reader for the offsets [from, end) of one partition. The argument id is the topic id.
	Read(p Partition, id [16]byte, from, end int64) Reader
	// Find reports what a partition holds at an offset.
	Find(ctx context.Context, p Partition, offset int64) (topicidentity.Finding, error)
	// Close drops unsent records, closes all connections, and waits for the clients' goroutines. A second call does
	// nothing.
	Close()
}

// A Partition is one partition of a topic.
type Partition = assign.Partition

// A Position is a place in a partition's log.
type Position struct {
	Offset int64
	Epoch  int32 // leader epoch of the record before it, -1 if unknown
	// Metadata is committed with the offset. Brokers accept at most 4096 bytes by default.
	Metadata string
}

// A Range is the readable part of a log. Start is inclusive and End is exclusive.
type Range struct {
	Start, End int64
}

// A Topic is the cluster's description of a topic.
type Topic struct {
	ID         [16]byte // zero if the brokers have no topic ids
	Partitions int32
	Private    bool // an internal topic of the brokers
}

// A NewTopic describes a topic to create.
type NewTopic = newtopic.Topic

// A Batch holds the records of one partition from one fetch. The caller of Poll owns it. To allow the reuse of its
// memory, that caller calls Buffer.Return for the keys and values, and [Member.Recycle] for the Records slice.
type Batch struct {
	Partition Partition
	Records   []plan.Raw         // in offset order; not empty
	More      *batch.Unread      // further records, not yet decoded, if MemberConfig.Piece is set; may be nil
	Buffer    *batch.FetchBuffer // the pooled memory of the keys and values; nil if it is not pooled
	Next      int64              // the offset to fetch next; transaction markers and compaction leave gaps
	Epoch     int32              // leader epoch of the last record or transaction marker before Next
	End       int64              // the partition's last stable offset at the time of the fetch
	Bytes     int64              // approximate memory of Records and More
}

// MemberConfig configures a process's membership in its group.
type MemberConfig struct {
	Topics []string
	// Instance makes the member static (KIP-345): if it restarts with the same id within the session timeout, it
	// resumes its partitions without a rebalance. "" makes it a dynamic member.
	Instance         string
	SessionTimeout   time.Duration // Default: 45s.
	RebalanceTimeout time.Duration // also limits how long Revoked may take. Default: 60s.
	Balancing        Balancing
	// FetchMemory is the memory, in bytes, that one fetch response may take after decoding, and PartitionMemory is the
	// same for one partition in it. Fetches shrink if batches expand when they are decoded, but always return at least
	// one batch. 0: no limit.
	FetchMemory, PartitionMemory int64
	// Room returns how much memory is free for further batches. It limits a response in which partitions exceed
	// PartitionMemory because a single batch is larger than that. If Room is nil, only FetchMemory applies.
	Room func() int64
	// Piece is the most records of a [Batch] that are decoded at a time. The first piece is in Batch.Records, and
	// Batch.More decodes the others on demand. 0: all records are in Batch.Records.
	Piece int

	// Begin returns the start positions of new partitions. It is called after Assigned and before they are fetched, and
	// its context ends if they are revoked. Partitions that it omits are not read. Default: the committed offset, or
	// else the log start.
	Begin func(ctx context.Context, parts []Partition) map[Partition]Position
	// Gone returns a new position for a partition whose offset is out of range, because records were deleted or lost.
	// An error stops the partition, and is returned by Poll. Default: the log start.
	Gone func(ctx context.Context, p Partition, at Position) (Position, error)

	// Assigned is called after each rebalance with the newly assigned partitions, which may be none. They start paused:
	// see Member.Resume.
	Assigned func(parts []Partition)
	// Revoked is called with partitions that move to another member. Their offsets can be committed until it returns;
	// only then does the other member get them.
	Revoked func(parts []Partition)
	// Lost is called with partitions that the member has already lost.
	Lost func(parts []Partition)
	// Failed is called if the group rejects the member permanently. It must not block, and may be nil.
	Failed func(error)
	// Silent is called when records or offsets are held back because the group has not responded for a session timeout,
	// and may have reassigned the partitions. It must not block, and may be nil.
	Silent func()
	// Rested is called when the member delays a fetch by up to FetchPeriod, so that more records collect at the
	// brokers. It must not block. If it is nil, fetches are never delayed.
	Rested func()
	// FetchPeriod is the time between two fetches in a steady flow. It is ignored if the program has set a linger.
	// Default: the producer's linger, at most 10 ms.
	FetchPeriod time.Duration
}

// A Subscription is what a member reads.
type Subscription struct {
	Topics []string
	Subs   []assign.Sub // as in Balancing
}

// A Member is this process's membership in its group. Its methods may be called concurrently, but Poll only by one
// goroutine at a time.
type Member interface {
	// Poll waits for records and returns the fetched batches. No rebalance callback runs until Delivered is called. The
	// error is the context's error, ErrClosed, or an error that names partitions that it has stopped.
	Poll(ctx context.Context) ([]Batch, error)
	// Delivered reports that the batches from Poll have been handed to their tasks.
	Delivered()
	// Recycle takes back the Records slice of a batch once nothing references it. The bytes of the records stay valid.
	Recycle(records []plan.Raw)
	// Pause stops fetching partitions, from the next Poll on. Batches that were fetched but not polled are kept as far
	// as FetchMemory allows, and are returned after Resume.
	Pause(parts ...Partition)
	// Resume ends Pause.
	Resume(parts ...Partition)
	// Seek sets the fetch offsets of partitions for which Begin has been called. The polling goroutine must call it
	// between Poll and Delivered.
	Seek(to map[Partition]int64)
	// Commit commits offsets. It waits for a rebalance in progress, and retries for as long as the member owns the
	// partitions. Partitions that it has lost are skipped.
	Commit(ctx context.Context, offsets map[Partition]Position) error
	// Subscribe makes the member rejoin the group with other topics. That rebalance revokes the partitions of dropped
	// topics, whose offsets are not committed any more. The context limits the wait for a busy client.
	Subscribe(ctx context.Context, s Subscription)
	// Holds reports whether the member can be sure that it still owns its partitions. That is so if the group has
	// confirmed a heartbeat recently enough.
	Holds() bool
	// Rebalance makes the member rejoin the group with its current data, for example when a standby has caught up
	// enough for its task to move.
	Rebalance()
	// ID returns the member id, or "" before the first join.
	ID() string
	// Evict removes another member, whose process has died, and rejoins the group. It is not an error if the group has
	// no such member.
	Evict(ctx context.Context, id string) error
	// Leave gives up all partitions, calling Revoked for them. Unless stay is set, it also leaves the group, so that
	// other members need not wait for the session to expire. The context limits the wait.
	Leave(ctx context.Context, stay bool) error
}

// A Producer appends records to topics, in order for each partition. Only one goroutine may use it. Its first failure
// is permanent: all later calls fail too.
type Producer interface {
	// Append queues a record for a destination. Key, value and headers are copied; nil is a null. It blocks while too
	// many bytes are in flight, and fails once the producer has failed or is closed.
	Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error
	// Barrier calls done once: when all earlier records are acknowledged, or with the producer's failure. done runs on
	// a goroutine of the client and must not block.
	Barrier(done func(error))
	// Close makes a blocked Append fail and drops the queued records. Records that are in flight may still arrive. Any
	// goroutine may call it.
	Close()
}

// A TransactionalProducer is a [Producer] that writes its records in consecutive transactions. Except for Begin and
// Commit, only the appending goroutine may call its methods.
type TransactionalProducer interface {
	Producer
	// Begin fences earlier producers with the same id and ends their open transactions. It must be called before
	// committed offsets are read, so that no earlier producer can commit offsets afterwards. Later calls return nil, or
	// the producer's failure.
	Begin(ctx context.Context) error
	// Lengthen asks for a transaction timeout above [Config.TransactionTimeout]. It must be called before Begin. The
	// producer uses a shorter timeout if the cluster rejects the long one.
	Lengthen(timeout time.Duration)
	// Cut closes the open transaction to new records. Later records belong to the next transaction, and are sent once
	// this one is committed.
	Cut()
	// Commit commits the transaction that was cut, together with offsets of the group. All its records must be
	// acknowledged: see Barrier. After an error the producer has failed, and the transaction is committed either
	// completely or not at all.
	Commit(ctx context.Context, m Member, offsets map[Partition]Position) error
	// Amend runs fn. Calls of Append and Barrier within fn apply to the transaction that Cut has closed and that is not
	// yet committed.
	Amend(fn func())
}

// A PacedProducer is a [Producer] that signals backpressure from the brokers.
type PacedProducer interface {
	// Full reports whether the producer has as many bytes queued as it can send soon. If so, it later signals the
	// channel wake when there may be room again. Full is only advice. Append still accepts records, because a commit
	// may need to append more of them to finish.
	Full(wake chan struct{}) bool
	// Idle reports that the caller has run out of records, so that batches need not linger.
	Idle(now time.Time)
}

// A BurstProducer is a [Producer] that appends a series of records, a burst, without locking for each one.
type BurstProducer interface {
	// BeginBurst allows the producer to hold back appended records until EndBurst, even if their batches are due.
	// Between the two calls, the caller may use only Append and the function from [Dest.InBursts].
	BeginBurst()
	// EndBurst ends a burst, if there is one.
	EndBurst()
}

// A Reader reads one partition up to an end offset. Only one goroutine may use it.
type Reader interface {
	// Next returns the next records and the position after them. Transaction markers and compaction leave gaps, so the
	// position may advance without any records. At the end it returns io.EOF.
	Next(ctx context.Context) (recs []plan.Raw, next Position, err error)
}

// An OutOfRangeError reports that an offset is outside of a partition's log.
type OutOfRangeError struct {
	Partition Partition
	Offset    int64
}

func (e *OutOfRangeError) Error() string {
	return fmt.Sprintf("%s: offset %d is out of the log's range", e.Partition, e.Offset)
}
