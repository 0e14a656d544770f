// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/state"
)

// Config configures an instance of an application. A field with its zero value has the default that its comment states.
type Config struct {
	// Brokers are the host:port addresses of some brokers of the cluster (bootstrap.servers). Required.
	Brokers []string
	// Stores is the state backend: rocksdb.At(dir), pebble.At(dir) or state.Memory(). Only one process at a time can
	// use a directory. Default: state.Memory(), which is restored from the changelogs at every start.
	Stores state.Backend
	// Guarantee is the processing guarantee (processing.guarantee). Changing it keeps the state. If the cluster, the
	// user's permissions or an option in Client rule out transactions, an exactly-once application fails at its start
	// with an error that names the cause. Default: [ExactlyOnce].
	Guarantee Guarantee
	// CommitInterval is the time between commits (commit.interval.ms). It bounds the work that is repeated after a
	// crash, and how long cached updates wait. Queries that wait for a commit can cause an earlier one. Default:
	// 200 ms, sooner after a quiet period, and 1 s on a backlog or while nobody can see the effect; 30 s with
	// [AtLeastOnce].
	CommitInterval time.Duration
	// Workers is the number of goroutines that run tasks (num.stream.threads). Default: GOMAXPROCS; under a light
	// load, tasks that are connected by repartition topics then share one worker, which saves transactions.
	Workers int
	// OpenBytes is the size of the uncommitted state, over all stores, that triggers an early commit. Default: 64 MiB.
	OpenBytes int64
	// MemoryLimit bounds, in bytes, the memory for uncommitted and cached state, the caches and write buffers of Stores
	// (unless the backend has options of its own), and records that wait to be processed or sent. Near the limit the
	// application commits early. At the limit it applies backpressure and stops processing until memory is free.
	//
	// The limit excludes memory that your own functions retain, the data of state.Memory(), one batch per partition,
	// and the footprint of an idle program. It also excludes garbage: bound that with [HeapLimit], and the resident
	// memory stays within 1.25 times the limit above the idle size. Each application in a process has its own limit.
	// Default: 512 MiB.
	MemoryLimit int64
	// ReplicationFactor is the replication factor of the internal topics. Default: the broker's.
	ReplicationFactor int16
	// TLS encrypts all connections to the brokers. Default: plain text.
	TLS *tls.Config
	// SASL configures authentication with the brokers. Default: none.
	SASL SASL
	// Dial opens the connections to the brokers, for example to a broker in this process. Default: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ClientID identifies the client to the brokers (client.id). Default: the application id.
	ClientID string
	// SessionTimeout is how long the group waits for an unresponsive instance before it reassigns the instance's tasks
	// (session.timeout.ms). Default: 45 s.
	SessionTimeout time.Duration
	// InstanceID makes the instance a static member of its group (group.instance.id). If it restarts within
	// SessionTimeout, it gets its tasks back without a rebalance, unless a standby has taken over. The id has at most
	// 249 letters, digits, dots, underscores and hyphens. If two instances use the same id, the older one fails with
	// [ErrFenced]. Default: an id that is generated once and kept in the state directory; none without a directory.
	InstanceID string
	// StayOnClose keeps the instance in its group when it is closed, so that its tasks wait for a restart within
	// SessionTimeout. It needs an InstanceID or a state directory. Default: the instance leaves the group.
	StayOnClose bool
	// Standbys is the number of standby replicas of each stateful task (num.standby.replicas). Other instances keep
	// them up to date, so that one can take the task over without a restore. Each replica needs as much disk as the
	// task and reads its changelogs. Give all instances the same number: the value of the group's leader applies.
	//
	// With [ExactlyOnce], the tasks of a crashed process move without waiting for SessionTimeout, if the other
	// instances have reached it at Queries.Address before. Default: 0.
	Standbys int
	// Rack is the location of this instance, such as an availability zone. Standby replicas are placed in other racks
	// where possible (KIP-708). It does not affect which brokers are read. Default: none.
	Rack string
	// Warmups is the number of tasks whose state may be copied to new instances at a time (max.warmup.replicas). A
	// task keeps running where it is until its copy is within AcceptableLag. With [NoWarmups], tasks move at once and
	// pause until they are restored. Default: 2.
	Warmups int
	// AcceptableLag is the number of changelog records by which a replica may lag when the task moves to it
	// (acceptable.recovery.lag). Default: 10,000.
	AcceptableLag int64
	// Address is the host:port of your own API for this instance's stores (application.server). Millrace does not
	// listen there; it only publishes the address to all instances, see [App.Hosts]. Default: none.
	Address string
	// Queries configures interactive queries between instances, see package query. Default: local queries only.
	Queries Queries
	// MaxTaskIdle is how long a task with several inputs waits for an empty input, in order to process records in
	// timestamp order (max.task.idle.ms). [NoTaskIdle] never waits. Default: 0, which waits only for records that the
	// broker is known to have.
	MaxTaskIdle time.Duration
	// SourceIdleness advances stream time with the wall clock once a task's inputs have had no new records for this
	// long, so that windows close. An unreachable broker does not count as an idle source. Default: only records
	// advance stream time.
	SourceIdleness time.Duration
	// MaxAhead rejects records whose timestamp is further than this ahead of the wall clock. They go to OnDecodeError
	// and do not advance stream time. Without it, a single record from the future is harmless, but several in a row
	// advance stream time, and windows then drop current records as late. Default: no limit.
	MaxAhead time.Duration
	// End bounds the input, for a backfill or a batch job: see [App.AwaitEnd]. All instances need the same End. Default:
	// the application reads new records for as long as it runs.
	End *End

	// SkipDeletedInput continues with a warning if records of a source topic were deleted before the application read
	// them. The source resumes where it would start without offsets: at the oldest record, unless it has another
	// option. Default: the application fails with [ErrInputDeleted], because its results would lack those records.
	SkipDeletedInput bool
	// WriteExpiredResults writes results and dead letters that are older than the retention of their topic, although
	// Apache Kafka may delete them at once. The bundled broker keeps them and does not need this setting. Default: the
	// application fails with [ErrExpiredResult].
	WriteExpiredResults bool

	// Paused starts the instance as if [App.Pause] had been called, for example to import rows before any record is
	// processed. Default: false.
	Paused bool
	// EmitInterval is the minimum wall-clock time between two checks for results that stream time has made due: closed
	// windows, and unmatched records of left and outer joins. It does not delay operators that follow the watermark of
	// their sources. Kafka Streams uses 1 s. Default: 0, which checks after every record, so that the output and its
	// order depend only on the input.
	EmitInterval time.Duration
	// TopicsInterval is the time between checks for new topics that match a pattern, for added partitions, and for
	// deleted topics. Default: 10 s.
	TopicsInterval time.Duration
	// Trace is called for each input record, for distributed tracing. See [Trace]. Default: none.
	Trace Trace
	// Interceptors see and may change each record that is read or written. Reads pass them from first to last, and
	// writes from last to first. See [Interceptor]. Default: none.
	Interceptors []Interceptor
	// OnDecodeError is the policy for source records that cannot be decoded or have an invalid timestamp.
	// Default: [Fail].
	OnDecodeError Policy
	// OnProcessError is the policy for records at which a function of the program returns an error or panics.
	// Default: [Fail].
	OnProcessError Policy
	// OnProduceError is the policy for records that cannot be encoded or are too large for their topic.
	// Default: [Fail].
	OnProduceError Policy
	// OnFailure selects what happens after a failure that no policy handles: [StopApp] or [RestartTasks].
	// Default: [StopApp].
	OnFailure OnFailure
	// OnStoreChange selects what happens if the kind, encodings or fields of a store differ from those of its stored
	// data: [RefuseStore] or [RebuildStore]. Default: [RefuseStore].
	OnStoreChange OnStoreChange
	// TakeOverWithout lists internal topics to ignore when taking over a Kafka Streams application: Java topics whose
	// state or unread records the topology does not use, and changelogs of new stores, which start empty. Any such
	// topic that is not listed fails the application with [ErrTakeOver], whose message names it. Default: none.
	TakeOverWithout []string
	// MaxRecordBytes is the size limit for records written to a topic whose max.message.bytes is unknown.
	// Default: 1,000,012.
	MaxRecordBytes int32
	// Listener is called with every change of [State], in order, on a goroutine of its own. Default: none.
	Listener func(State)
	// Client has further options for the franz-go client, which override those derived from this Config. Record and
	// batch hooks, a rack, and options of franz-go's own producer switch the engine to a slower path through
	// kgo.Record; producing on that path requires [AtLeastOnce]. Read and write hooks cost an allocation per fetch and
	// a copy per produced batch. Default: none.
	Client []kgo.Opt
	// Logger receives the application's log. Default: slog.Default().
	Logger *slog.Logger
}

// A Guarantee defines how often an input record can affect state and results when processes or brokers crash.
type Guarantee int

// The processing guarantees.
const (
	// ExactlyOnce writes results, state and offsets in transactions, so each record takes effect once, even after a
	// crash. An instance that has been replaced is fenced and can write nothing. Consumers of the results need
	// isolation.level=read_committed, and see them after the commit.
	ExactlyOnce = Guarantee(engine.ExactlyOnce)
	// AtLeastOnce reprocesses the records after the last commit of a crashed instance, so a count may include them twice.
	AtLeastOnce = Guarantee(engine.AtLeastOnce)
)

// String returns "exactly-once" or "at-least-once".
func (g Guarantee) String() string { return engine.Guarantee(g).String() }

// OnFailure selects what happens after a failure that no error policy handles.
type OnFailure int

// The reactions to a failure.
const (
	// StopApp stops the application with the error.
	StopApp = OnFailure(engine.StopApp)
	// RestartTasks restarts the tasks of the failed worker from the last commit. After repeated failures the delay
	// doubles from 1 s up to 30 s.
	RestartTasks = OnFailure(engine.RestartTasks)
)

// OnStoreChange selects what happens if a store's definition no longer matches its data.
type OnStoreChange int

// The reactions to a changed store.
const (
	// RefuseStore stops the application with a [*StoreChangedError] before it reads or writes the store.
	RefuseStore = OnStoreChange(engine.RefuseStore)
	// RebuildStore reads the changelog as if it had been written with the new definition. Use it once, for an encoding
	// that has changed only its name, or to drop fields.
	RebuildStore = OnStoreChange(engine.RebuildStore)
)

// HeapLimit returns the argument for debug.SetMemoryLimit that suits a Config.MemoryLimit: 11/16 of it, of which 10/16
// may be live, plus the heap of an idle program. The rest of the limit is for the state backend, which allocates outside
// the Go heap.
func HeapLimit(memoryLimit int64) int64 {
	if memoryLimit == 0 {
		memoryLimit = engine.DefaultMemoryLimit
	}
	return memoryLimit/16*11 + heapBase
}

// heapBase is the heap of an idle program, in bytes.
const heapBase = 32 << 20

// NoWarmups is the value of Config.Warmups that moves tasks at once.
const NoWarmups = engine.NoWarmups

// NoTaskIdle is the value of Config.MaxTaskIdle with which a task never waits for an input.
const NoTaskIdle = engine.NoTaskIdle

// SASL configures how a client authenticates with the brokers.
type SASL struct {
	// Mechanism is "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512" or "OAUTHBEARER". Default: no authentication.
	Mechanism string
	// User is the user name. Required for PLAIN and SCRAM.
	User string
	// Password is the user's password. Required for PLAIN and SCRAM.
	Password string
	// Token returns the token for OAUTHBEARER whenever a connection needs one. Required for OAUTHBEARER.
	Token func(ctx context.Context) (string, error)
	// Extensions are sent with the token, such as logicalCluster and identityPoolId for Confluent Cloud. Default: none.
	Extensions map[string]string
}
