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
	// ErrFenced says that another process has joined the group under the same
	// instance id: this one must stop.
	ErrFenced = errors.New("another process runs under the same instance id")
	// ErrConfig says that a broker refuses a topic's config, or does not know it.
	ErrConfig = newtopic.ErrConfig
	// ErrNoTransactions says that the cluster, the user's permissions or an option of the client rule out transactions.
	ErrNoTransactions = errors.New("exactly-once is not possible")
	// ErrClosed says that the link has been closed.
	ErrClosed = errors.New("link: closed")
)

// A Cluster is one application's tie to a Kafka cluster. Its methods may be
// called concurrently. Those with a context wait for a broker that is away until
// the context ends; how it goes is told through Config.OnAway.
type Cluster interface {
	// ID is the cluster's id, "" if the brokers have none.
	ID(ctx context.Context) (string, error)
	// Topics describes topics; those that do not exist are left out.
	Topics(ctx context.Context, names ...string) (map[string]Topic, error)
	// Outputs is Topics for topics that will be written: brokers that create topics on
	// demand begin to create those that do not exist.
	Outputs(ctx context.Context, names ...string) (map[string]Topic, error)
	// AllTopics describes all topics of the cluster that may be seen.
	AllTopics(ctx context.Context) (map[string]Topic, error)
	// CreateTopics makes topics; one that exists already is no error.
	CreateTopics(ctx context.Context, topics []NewTopic) error
	// Uncreated returns those of some topics that the controller does not have, or that the client may not create. The
	// controller knows a new topic before the brokers list it.
	Uncreated(ctx context.Context, names []string) ([]string, error)
	// TopicConfig gives the value of one of a topic's configs, "" if it has none or the
	// client may not see it.
	TopicConfig(ctx context.Context, topic, key string) (string, error)
	// SetTopicConfigs changes some of a topic's configs, all or none.
	SetTopicConfigs(ctx context.Context, topic string, configs map[string]string) error
	// TopicConfigs gives some configs of many topics, by topic and key. A topic that does not exist has no entry, and one
	// whose configs the client may not see has a nil entry: see [Hidden].
	TopicConfigs(ctx context.Context, topics, keys []string) (map[string]map[string]string, error)
	// Committed gives the group's committed offsets; those without are left out.
	Committed(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// LastCommitted is Committed without a wait for offsets that are in open transactions.
	LastCommitted(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// HighWatermarks gives the ends of partitions, behind the records of open transactions.
	HighWatermarks(ctx context.Context, parts []Partition) (map[Partition]int64, error)
	// Ranges gives where each partition's log starts and where what may be read
	// ends: the last stable offset.
	Ranges(ctx context.Context, parts []Partition) (map[Partition]Range, error)
	// Ends gives the end of what may be read of each partition, with the leader
	// epoch that the leader is in, -1 if it does not say.
	Ends(ctx context.Context, parts []Partition) (map[Partition]Position, error)
	// Settled waits until no transaction is open before the ends that partitions have at the call, and returns those.
	// If it has to wait, it first gives the partitions that it waits for to waits, which may be nil.
	Settled(ctx context.Context, parts []Partition, waits func(open []Partition)) (map[Partition]Position, error)
	// Since gives the first record of a partition that is of a time, in ms since the Unix
	// epoch, or later; the offset is -1 if there is none.
	Since(ctx context.Context, p Partition, ms int64) (Position, error)
	// EpochEnd is the end of a leader epoch in a partition's log, or of the
	// greatest smaller one, with that epoch: OffsetForLeaderEpoch. -1 if unknown.
	EpochEnd(ctx context.Context, p Partition, epoch int32) (Position, error)
	// DeleteRecords drops what lies before the given offsets.
	DeleteRecords(ctx context.Context, before map[Partition]int64) error
	// Limit says how large the batches of a topic may be, in bytes, before the first
	// is sent there.
	Limit(topic string, bytes int32)
	// Members describes the members of the group that are instances of Millrace. A group that rebalances may not tell.
	Members(ctx context.Context) ([]assign.Member, error)
	// Yield takes the member of an instance id that is gone out of the group, so that others
	// need not wait for its session to end. false: there are no others, and it stays.
	Yield(ctx context.Context, instance string) (others bool, _ error)
	// Producer opens a way to append records. It belongs to one goroutine.
	Producer() Producer
	// TransactionalProducer opens a lane whose records become visible with the offsets that they follow from, or not at
	// all. Of two lanes with one id the older fails once the other has begun. It needs Config.Transactions.
	TransactionalProducer(id string) TransactionalProducer
	// CheckTransactionLog returns [ErrNoTransactions] if the cluster has too few brokers to create the log of its
	// transaction coordinators, or to write to it. It explains why the lane of a transactional id does not begin.
	CheckTransactionLog(ctx context.Context, id string) error
	// Fence ends the transactions that are open under the ids prefix0, prefix1 and so on, counted from from, as far as the
	// cluster knows them: their processes are gone, and nobody is to wait until they time out.
	Fence(ctx context.Context, prefix string, from int) error
	// Join joins the group. Handlers are called until Leave has returned.
	Join(cfg MemberConfig) (Member, error)
	// Read opens a reader of one partition from an offset up to an end.
	Read(p Partition, id [16]byte, from, end int64) Reader
	// Find says what a partition has at an offset.
	Find(ctx context.Context, p Partition, offset int64) (topicidentity.Finding, error)
	// Close drops what is not yet sent and all connections, and waits for the
	// client's goroutines. A second call does nothing.
	Close()
}

// A Partition is one partition of a topic.
type Partition = assign.Partition

// A Position is a place in a partition's log.
type Position struct {
	Offset int64
	Epoch  int32 // leader epoch of the record before it, -1 if unknown
	// Metadata goes with a committed offset: at most 4096 bytes, the broker's default.
	Metadata string
}

// A Range is the part of a log that can be read: Start is in it, End is not.
type Range struct {
	Start, End int64
}

// A Topic is what the cluster says about a topic.
type Topic struct {
	ID         [16]byte // zero if the brokers have no topic ids
	Partitions int32
	Private    bool // of the brokers' own
}

// A NewTopic is a topic to be made.
type NewTopic = newtopic.Topic

// A Batch is what one fetch brought of one partition. It belongs to its
// receiver. The link uses its bytes again only after the Loan is returned, and its Records only after [Member.Recycle].
type Batch struct {
	Partition Partition
	Records   []plan.Raw         // in the order of offsets, not empty
	More      *batch.Unread      // the records behind them, if MemberConfig.Piece is set; nil: none
	Loan      *batch.FetchBuffer // the memory of their keys and values; nil: it is not used again
	Next      int64              // the offset behind all: markers of transactions and compaction leave gaps
	Epoch     int32              // leader epoch of the batch before Next, which may be a marker
	End       int64              // of what could be read of the partition at the time of the fetch
	Bytes     int64              // about the memory of Records and More
}

// MemberConfig is how a process takes part in its group.
type MemberConfig struct {
	Topics []string
	// Instance makes the member a static one (KIP-345): restarted under the same
	// id within the session it takes up its partitions without a rebalance. "" for
	// a member that is new each time.
	Instance         string
	SessionTimeout   time.Duration // 45s
	RebalanceTimeout time.Duration // 60s: also the time that Revoked may take
	Balancing        Balancing
	// FetchMemory is what one answer of a broker may take in memory, in bytes, and
	// PartitionMemory what is in it of one partition: less is asked for where batches grow
	// when they are decoded. At least a batch comes, whatever it takes. 0: no bound.
	FetchMemory, PartitionMemory int64
	// Room returns how much memory is left for batches that Poll has yet to give. It bounds an answer in which
	// partitions exceed PartitionMemory, as their batches do. Nil: FetchMemory alone does.
	Room func() int64
	// Piece is how many records of a [Batch] may be all that is decoded, and how many its More gives at a time. 0: all are decoded.
	Piece int

	// Begin says where new partitions are read from. It is called after Assigned, before
	// anything of them is fetched; its context ends when they are taken away. Partitions that
	// it leaves out are not read. Nil: where the group has committed, else at the start.
	Begin func(ctx context.Context, parts []Partition) map[Partition]Position
	// Gone says where a partition is read on when its log does not have the offset at
	// which it was to be read: records were deleted, or lost. The error ends the partition, and
	// comes with a Poll. Nil: at the start.
	Gone func(ctx context.Context, p Partition, at Position) (Position, error)

	// Assigned is called after each rebalance with the partitions that are new,
	// which may be none. They are paused: Member.Resume lets them flow.
	Assigned func(parts []Partition)
	// Revoked is called with partitions that go to another member, which gets
	// them when it returns: until then their offsets can be committed.
	Revoked func(parts []Partition)
	// Lost is called with partitions that are gone already.
	Lost func(parts []Partition)
	// Failed is called when the group does not take the member and never will. It must not
	// block. Nil: it is not asked for.
	Failed func(error)
	// Silent is called when records or offsets have to wait because the group has not
	// answered for a session: it may have given the partitions away. It must not block. Nil:
	// it is not asked for.
	Silent func()
	// Rested is called when the records of a steady flow begin to wait at the brokers, for the producer's linger. It must
	// not block. Nil: they never wait.
	Rested func()
}

// A Subscription is what a member reads.
type Subscription struct {
	Topics []string
	Subs   []assign.Sub // as in Balancing
}

// A Member is this process in its group. Its methods may be called concurrently,
// Poll by one goroutine at a time.
type Member interface {
	// Poll waits for records and hands over what has come. Until Delivered, none of
	// the handlers of MemberConfig runs. The error is that of the context, ErrClosed,
	// or one after which the partitions it names bring nothing more.
	Poll(ctx context.Context) ([]Batch, error)
	// Delivered says that what Poll gave is where it belongs.
	Delivered()
	// Recycle takes the Records of a batch back when nothing points to them any more. Their bytes stay valid.
	Recycle(records []plan.Raw)
	// Pause stops fetching partitions: nothing comes of them from the next Poll on. What was
	// fetched but not polled comes after Resume; it is kept as far as FetchMemory allows.
	Pause(parts ...Partition)
	// Resume ends Pause.
	Resume(parts ...Partition)
	// Seek has partitions fetched from other offsets on, those that Begin was called for.
	// It is called between Poll and Delivered, by the goroutine that polls.
	Seek(to map[Partition]int64)
	// Commit commits offsets. It waits for a rebalance in progress and tries again
	// as long as partitions are owned; those that are not any more are left out.
	Commit(ctx context.Context, offsets map[Partition]Position) error
	// Subscribe has the member join the group again for other topics. What it still owns
	// of topics that it leaves is taken away in that round, and not committed any more. The
	// context bounds the wait for a client that is busy.
	Subscribe(ctx context.Context, s Subscription)
	// Holds reports whether the group cannot have given the member's partitions to others, as far as the member
	// was not told.
	Holds() bool
	// Rebalance has the member join the group again with what it says of itself now:
	// when a copy of state has come far enough for its task to move.
	Rebalance()
	// ID is the member id, "" before the first join.
	ID() string
	// Evict removes another member, whose process has died, and joins the group again. An id that the group does not
	// have is no error.
	Evict(ctx context.Context, id string) error
	// Leave gives all partitions back and, unless stay is set, leaves the group,
	// so that others need not wait for the session to end. Revoked is called for
	// what is still owned. The context bounds the wait.
	Leave(ctx context.Context, stay bool) error
}

// A Producer appends records to topics, in order for each partition. It belongs to
// one goroutine. Its first failure stays: it fails all that follows.
type Producer interface {
	// Append takes a record on its way to a destination. Key, value and headers are copied;
	// nil is a null. It waits while too many
	// bytes are on their way, and fails once the lane has failed or is closed.
	Append(d *Dest, key, value []byte, timestamp int64, headers []plan.Header) error
	// Barrier has done called, once, when all that was appended before is
	// acknowledged, or with the lane's failure. It is called on a goroutine of the
	// client's and must not block.
	Barrier(done func(error))
	// Close makes a waiting Append fail, and drops what was appended: of that, what is on its
	// way to the broker may still arrive. It may be called from any goroutine.
	Close()
}

// A TransactionalProducer is a [Lane] whose records are written in transactions, one after the other. Its methods belong to the
// goroutine that appends, but for Begin and Commit.
type TransactionalProducer interface {
	Producer
	// Begin ends what earlier lanes of the same id have left open. It is called before committed offsets are read: an
	// earlier lane can't commit any after it. Later calls return nil, or the lane's failure.
	Begin(ctx context.Context) error
	// Lengthen, before Begin, asks for a time-out above [Config.TransactionTimeout]. The lane gets less if the cluster refuses it.
	Lengthen(timeout time.Duration)
	// Cut ends the open transaction. What is appended from now on belongs to the next one, and is sent once this one is
	// committed.
	Cut()
	// Commit commits the transaction that was cut, with offsets of the group. All its records are acknowledged: see
	// Barrier. After an error it is committed whole or not at all, and the lane has failed.
	Commit(ctx context.Context, m Member, offsets map[Partition]Position) error
	// Amend runs fn, whose calls of Append and Barrier belong to the transaction that was cut last and is not committed.
	Amend(fn func())
}

// A PacedProducer is a [Lane] that knows how fast the brokers take its records.
type PacedProducer interface {
	// Full reports whether the lane has as much as it can send soon. If so, wake gets a signal when that may have
	// changed. It is advice: Append does not wait for it, because a commit may need more records in order to end.
	Full(wake chan struct{}) bool
	// Idle says that its user has run out of records, so that batches need not wait for more.
	Idle(now time.Time)
}

// A BurstProducer is a [Lane] that takes many records in a row at a lower cost.
type BurstProducer interface {
	// BeginBurst lets the lane hold back what is appended until EndBurst, even if it is due. Only Append and the way of [Dest.InBursts] are called between them.
	BeginBurst()
	// EndBurst ends a burst, if there is one.
	EndBurst()
}

// A Reader reads one partition to an end. It belongs to one goroutine.
type Reader interface {
	// Next gives the next records and the position after them. Markers and
	// compaction leave gaps, so records may be none while the position moves. At
	// the end it answers io.EOF.
	Next(ctx context.Context) (recs []plan.Raw, next Position, err error)
}

// An OutOfRangeError says that an offset is not in the log (any more).
type OutOfRangeError struct {
	Partition Partition
	Offset    int64
}

func (e *OutOfRangeError) Error() string {
	return fmt.Sprintf("%s: offset %d is out of the log's range", e.Partition, e.Offset)
}
