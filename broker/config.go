// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A FlushMode selects what an acknowledgement guarantees about the disk.
type FlushMode uint8

const (
	// FlushAuto is FlushBatch for a partition with one replica, which includes all partitions of a single broker, and
	// FlushOS for a replicated partition.
	FlushAuto FlushMode = iota
	// FlushBatch acknowledges a batch, and shows it to consumers, only after an fsync. Waiting producers share one
	// fsync. Acknowledged records survive a power failure.
	FlushBatch
	// FlushInterval acknowledges like FlushOS, and calls fsync one [FlushPolicy.Interval] after the first unsynced
	// batch. A crash of the machine loses at most the records acknowledged in that interval.
	FlushInterval
	// FlushOS acknowledges a batch once it is in the page cache, as Kafka does. Acknowledged records survive a crash of
	// the process. A crash of the machine may lose the newest records of each partition.
	FlushOS
)

// MigrationPolicy says which groups may change between the classic protocol and
// the consumer protocol of KIP-848 while they have members.
type MigrationPolicy uint8

// The migration policies.
const (
	MigrateBothWays MigrationPolicy = iota // "bidirectional"
	MigrateUp                              // "upgrade": from classic to consumer only
	MigrateDown                            // "downgrade": from consumer to classic only
	MigrateNever                           // "disabled"
)

// String returns the policy as group.consumer.migration.policy spells it.
func (p MigrationPolicy) String() string {
	names := [...]string{"bidirectional", "upgrade", "downgrade", "disabled"}
	if int(p) < len(names) {
		return names[p]
	}
	return "unknown"
}

// A FlushPolicy says when the broker calls fsync on its logs.
type FlushPolicy struct {
	// Mode selects what an acknowledgement guarantees about the disk. Default: FlushAuto (Kafka behaves like FlushOS).
	Mode FlushMode
	// Interval is the longest time that an acknowledged batch stays without an fsync in the mode FlushInterval.
	// Default: 1s.
	Interval time.Duration
}

// Config configures a broker. A field with the zero value takes its default, which is the same as Kafka's unless the
// comment gives Kafka's too. A name in parentheses is Kafka's setting, which [Config.Set] accepts.
type Config struct {
	// Dir is the data directory (log.dirs). Default: none; the broker keeps all data in memory and loses it at Close.
	Dir string

	// Listen is the TCP address of a listener without encryption or authentication, as "host:port". Port 0 selects a
	// free port. Without Listen and Listeners, clients can connect only through [Broker.Dial]. Default: none.
	Listen string
	// ListenFunc creates the socket of each listener. Default: net.Listen.
	ListenFunc func(network, address string) (net.Listener, error)
	// Advertise is the "host:port" that the broker tells the clients of Listen to connect to (advertised.listeners).
	// Default: the address listened on; an unspecified host becomes 127.0.0.1, or in a cluster the host of
	// Cluster.Addr.
	Advertise string
	// NodeID is the id of the broker (node.id). Default: 1; in a cluster, the id stored in Dir, or else the broker's
	// position in Cluster.Peers if that id is free.
	NodeID int32

	// Cluster makes the broker a member of a cluster. Default: a single broker.
	Cluster Cluster

	// Mirror makes the broker keep copies of another cluster's topics, with equal offsets. Default: nothing is copied.
	Mirror Mirror

	// Listeners are additional listeners, each with its own TLS and SASL settings (listeners). Default: none.
	Listeners []Listener
	// FirstUsers maps user names to passwords. The broker creates these users only if the data directory has no user
	// yet. Default: none.
	FirstUsers map[string]string
	// FailedLoginDelay delays the response to a failed login (connection.failed.authentication.delay.ms). A negative
	// value disables the delay. Default: 100ms.
	FailedLoginDelay time.Duration

	// AutoCreateTopics creates a missing topic when a client asks for its metadata and allows the creation
	// (auto.create.topics.enable). Default: false (Kafka: true).
	AutoCreateTopics bool
	// NumPartitions is the partition count of a topic that is created without one (num.partitions). Default: 1.
	NumPartitions int32
	// MaxPartitions limits the partitions of all topics together. Default: 20000 (Kafka: no limit).
	MaxPartitions int

	// Flush says when the broker calls fsync, and so which failures an acknowledged record survives. Default: FlushAuto
	// (Kafka behaves like FlushOS).
	Flush FlushPolicy
	// SegmentBytes is the size at which a log starts a new segment file (log.segment.bytes). Default: 1 GiB.
	SegmentBytes int64
	// SegmentAge is the age at which a log starts a new segment file (log.roll.ms). Default: 7 days.
	SegmentAge time.Duration
	// MessageMaxBytes limits the size of a record batch (message.max.bytes). Default: 1048588.
	MessageMaxBytes int
	// FetchMaxBytes limits the size of the records in a fetch response (fetch.max.bytes). Default: 55 MiB.
	FetchMaxBytes int
	// MaxOpenSegments limits the open segment files of all topics together. Files with writes that are not synced yet
	// stay open beyond the limit. Default: 4096 (Kafka: no limit).
	MaxOpenSegments int
	// FetchSessions limits the number of incremental fetch sessions (max.incremental.fetch.session.cache.slots).
	// Default: 1000.
	FetchSessions int
	// ProducerExpiry is the idle time after which the broker forgets an idempotent producer
	// (producer.id.expiration.ms). A batch that the producer resends after that is written again. Default: 24h.
	ProducerExpiry time.Duration

	// RequestMaxBytes limits the size of one request (socket.request.max.bytes). Default: 100 MiB.
	RequestMaxBytes int
	// RequestMemory limits the bytes of all requests that are being read or handled (queued.max.request.bytes). A
	// quarter of it is reserved for the first 64 KiB of each request. Default: 256 MiB (Kafka: no limit).
	RequestMemory int64
	// RequestTimeout limits the time that a whole request may take to arrive, and the time that sending a response may
	// make no progress. Default: 30s (Kafka: no limit).
	RequestTimeout time.Duration
	// IdleTimeout is the idle time after which the broker closes a connection (connections.max.idle.ms).
	// Default: 10min.
	IdleTimeout time.Duration
	// MaxConnections limits the number of open connections (max.connections). Default: 10000 (Kafka: no limit).
	MaxConnections int

	// OffsetsPartitions is the partition count of __consumer_offsets (offsets.topic.num.partitions). It applies only
	// when that topic is created, at the first start. Default: 8 (Kafka: 50).
	OffsetsPartitions int32
	// GroupInitialRebalanceDelay is how long the first rebalance of an empty classic group waits for more members
	// (group.initial.rebalance.delay.ms). Default: 0 (Kafka: 3s).
	GroupInitialRebalanceDelay time.Duration
	// GroupMinSessionTimeout is the shortest session timeout that a member of a classic group may ask for
	// (group.min.session.timeout.ms). Default: 6s.
	GroupMinSessionTimeout time.Duration
	// GroupMaxSessionTimeout is the longest session timeout that a member of a classic group may ask for
	// (group.max.session.timeout.ms). Default: 30min.
	GroupMaxSessionTimeout time.Duration
	// GroupMaxSize limits the members of a classic group (group.max.size). Default: no limit.
	GroupMaxSize int
	// OffsetsRetention is how long committed offsets are kept after their group has stopped using them
	// (offsets.retention.minutes). Default: 7 days.
	OffsetsRetention time.Duration
	// OffsetMetadataMaxBytes limits the metadata that is stored with a committed offset (offset.metadata.max.bytes).
	// Default: 4096.
	OffsetMetadataMaxBytes int

	// TransactionPartitions is the partition count of __transaction_state (transaction.state.log.num.partitions). It
	// applies only when that topic is created. Default: 8 (Kafka: 50).
	TransactionPartitions int32
	// TransactionMaxTimeout is the longest transaction timeout that a producer may ask for
	// (transaction.max.timeout.ms). Default: 15min.
	TransactionMaxTimeout time.Duration
	// TransactionalIDExpiration is the idle time after which the broker forgets a transactional id
	// (transactional.id.expiration.ms). Default: 7 days.
	TransactionalIDExpiration time.Duration

	// ConsumerSessionTimeout is the time without a heartbeat after which a member is removed from a KIP-848 consumer
	// group (group.consumer.session.timeout.ms). Default: 45s.
	ConsumerSessionTimeout time.Duration
	// ConsumerHeartbeatInterval is the heartbeat interval of the members of a KIP-848 consumer group
	// (group.consumer.heartbeat.interval.ms). Default: 5s.
	ConsumerHeartbeatInterval time.Duration
	// ConsumerGroupMaxSize limits the members of a KIP-848 consumer group (group.consumer.max.size). Default: no limit.
	ConsumerGroupMaxSize int
	// ConsumerMinSessionTimeout is the lower limit for a group's own consumer.session.timeout.ms
	// (group.consumer.min.session.timeout.ms). Default: 45s, or ConsumerSessionTimeout if that is shorter.
	ConsumerMinSessionTimeout time.Duration
	// ConsumerMaxSessionTimeout is the upper limit for a group's own consumer.session.timeout.ms
	// (group.consumer.max.session.timeout.ms). Default: 60s, or ConsumerSessionTimeout if that is longer.
	ConsumerMaxSessionTimeout time.Duration
	// ConsumerMinHeartbeatInterval is the lower limit for a group's own consumer.heartbeat.interval.ms
	// (group.consumer.min.heartbeat.interval.ms). Default: 5s, or ConsumerHeartbeatInterval if that is shorter.
	ConsumerMinHeartbeatInterval time.Duration
	// ConsumerMaxHeartbeatInterval is the upper limit for a group's own consumer.heartbeat.interval.ms
	// (group.consumer.max.heartbeat.interval.ms). Default: 15s, or ConsumerHeartbeatInterval if that is longer.
	ConsumerMaxHeartbeatInterval time.Duration
	// ConsumerMigration says in which directions a group with members may change between the classic and the KIP-848
	// protocol (group.consumer.migration.policy). Default: MigrateBothWays.
	ConsumerMigration MigrationPolicy

	// RetentionCheckInterval is the time between two checks for segments to delete (log.retention.check.interval.ms).
	// Default: 5min.
	RetentionCheckInterval time.Duration
	// CleanerBackoff is the time between two searches for a log to compact (log.cleaner.backoff.ms). Default: 15s.
	CleanerBackoff time.Duration
	// CleanerMapBytes limits the memory for the table of keys in a compaction (log.cleaner.dedupe.buffer.size).
	// Default: 128 MiB.
	CleanerMapBytes int64
	// CleanerBytesPerSecond limits the rate at which compactions read and write (log.cleaner.io.max.bytes.per.second).
	// Default: no limit.
	CleanerBytesPerSecond int64

	// ACLs makes the broker deny every operation that no ACL allows (authorizer.class.name). See docs/guide/acls.md.
	// Default: true if a listener authenticates or Authorizer is set, otherwise false.
	ACLs bool
	// SuperUsers are principals, such as "User:admin", that may perform every operation (super.users). Default: none.
	SuperUsers []string
	// AllowEveryoneIfNoACL allows every operation on a resource to which no ACL applies
	// (allow.everyone.if.no.acl.found). Default: false.
	AllowEveryoneIfNoACL bool
	// Authorizer makes the final decision about each operation. Default: the ACLs decide.
	Authorizer Authorizer

	// CheckRecord is called for each produced record, from many goroutines. An error or a panic rejects the record's
	// batch with INVALID_RECORD, and the producer receives the text of the error. Default: no check.
	CheckRecord func(Record) error

	// Logger receives the broker's log. Default: slog.Default().
	Logger *slog.Logger
	// Metrics is where the broker registers its metrics until Close. Two brokers need a registry each, or one that is
	// wrapped by prometheus.WrapRegistererWith. Default: the metrics are not registered.
	Metrics prometheus.Registerer

	topicDefaults map[string]string  // configs from Set that have no field, by broker config name; copied on write
	security      securityProperties // listener, TLS and SASL configs from Set
	fs            vfs.FS             // the real disk, one in memory, or in tests the one given to [vfs.NewContext]
	now           func() time.Time   // returns the start time; tests replace it
}

// memoryDir is the data directory on the in-memory file system, for a broker without [Config.Dir].
const memoryDir = "/millrace"

// dirForLog describes the data directory for log messages.
func (c *Config) dirForLog() string {
	if _, ok := c.fs.(*vfs.Mem); ok {
		return "none: all data is in memory, and is lost when the broker stops"
	}
	return c.Dir
}

// withDefaults returns c with its defaults filled in, and validates it.
func (c Config) withDefaults(ctx context.Context) (Config, error) {
	if !c.Cluster.enabled() {
		setDefault(&c.NodeID, 1)
	}
	setDefault(&c.NumPartitions, 1)
	setDefault(&c.MaxPartitions, 20_000)
	setDefault(&c.Flush.Interval, time.Second)
	setDefault(&c.SegmentBytes, 1<<30)
	setDefault(&c.SegmentAge, 7*24*time.Hour)
	setDefault(&c.MessageMaxBytes, 1048588)
	setDefault(&c.FetchMaxBytes, 55<<20)
	setDefault(&c.MaxOpenSegments, 4096)
	setDefault(&c.FetchSessions, 1000)
	setDefault(&c.ProducerExpiry, 24*time.Hour)
	setDefault(&c.RequestMaxBytes, 100<<20)
	setDefault(&c.RequestMemory, 256<<20)
	setDefault(&c.RequestTimeout, 30*time.Second)
	setDefault(&c.FailedLoginDelay, 100*time.Millisecond)
	setDefault(&c.IdleTimeout, 10*time.Minute)
	setDefault(&c.MaxConnections, 10_000)
	setDefault(&c.OffsetsPartitions, 8)
	setDefault(&c.TransactionPartitions, 8)
	setDefault(&c.TransactionMaxTimeout, 15*time.Minute)
	setDefault(&c.TransactionalIDExpiration, 7*24*time.Hour)
	setDefault(&c.GroupMinSessionTimeout, 6*time.Second)
	setDefault(&c.GroupMaxSessionTimeout, 30*time.Minute)
	setDefault(&c.GroupMaxSize, math.MaxInt32)
	setDefault(&c.OffsetsRetention, 7*24*time.Hour)
	setDefault(&c.RetentionCheckInterval, 5*time.Minute)
	setDefault(&c.CleanerBackoff, 15*time.Second)
	setDefault(&c.CleanerMapBytes, 128<<20)
	setDefault(&c.OffsetMetadataMaxBytes, 4096)
	setDefault(&c.ConsumerSessionTimeout, 45*time.Second)
	setDefault(&c.ConsumerHeartbeatInterval, 5*time.Second)
	setDefault(&c.ConsumerGroupMaxSize, math.MaxInt32)
	setDefault(&c.ConsumerMinSessionTimeout, min(45*time.Second, c.ConsumerSessionTimeout))
	setDefault(&c.ConsumerMaxSessionTimeout, max(60*time.Second, c.ConsumerSessionTimeout))
	setDefault(&c.ConsumerMinHeartbeatInterval, min(5*time.Second, c.ConsumerHeartbeatInterval))
	setDefault(&c.ConsumerMaxHeartbeatInterval, max(15*time.Second, c.ConsumerHeartbeatInterval))
	if c.fs == nil {
		c.fs = vfs.FromContext(ctx)
	}
	if c.fs == nil {
		c.fs = vfs.OS{}
		if c.Dir == "" {
			c.fs = vfs.NewMem()
			setDefault(&c.Flush.Mode, FlushOS) // there is nothing to sync
		}
	}
	if c.Dir == "" {
		c.Dir = memoryDir
	}
	c.ACLs = c.ACLs || c.Authorizer != nil
	if c.now == nil {
		c.now = time.Now
	}
	if c.ListenFunc == nil {
		c.ListenFunc = net.Listen
	}
	if c.Logger == nil {
		c.Logger = slog.Default()
	}
	c.Logger = slog.New(newLogLimit(c.Logger.Handler()))
	if err := c.completeListeners(); err != nil {
		return c, fmt.Errorf("broker config: %w", err)
	}
	if c.Cluster.enabled() {
		if err := c.completeCluster(ctx); err != nil {
			return c, fmt.Errorf("broker config: cluster: %w", err)
		}
	}
	return c, c.check()
}

// check returns an error for all invalid fields.
func (c *Config) check() error {
	var errs []error
	if c.Flush.Mode > FlushOS {
		errs = append(errs, fmt.Errorf("flush mode %d is unknown", c.Flush.Mode))
	}
	if c.ConsumerMigration > MigrateNever {
		errs = append(errs, fmt.Errorf("migration policy %d is unknown", c.ConsumerMigration))
	}
	errs = append(errs, checkSuperUsers(c.SuperUsers),
		between("ConsumerSessionTimeout", c.ConsumerSessionTimeout, c.ConsumerMinSessionTimeout, c.ConsumerMaxSessionTimeout),
		between("ConsumerHeartbeatInterval", c.ConsumerHeartbeatInterval, c.ConsumerMinHeartbeatInterval, c.ConsumerMaxHeartbeatInterval))
	errs = append(errs, c.checkStreams(), c.Mirror.check())
	if c.Advertise != "" {
		if _, _, err := splitAddr(c.Advertise); err != nil {
			errs = append(errs, fmt.Errorf("advertised address: %w", err))
		}
	}
	for _, n := range []struct {
		name  string
		value int64
	}{
		{"NodeID", int64(c.NodeID)},
		{"NumPartitions", int64(c.NumPartitions)},
		{"MaxPartitions", int64(c.MaxPartitions)},
		{"Flush.Interval", int64(c.Flush.Interval)},
		{"SegmentBytes", c.SegmentBytes},
		{"SegmentAge", int64(c.SegmentAge)},
		{"MessageMaxBytes", int64(c.MessageMaxBytes)},
		{"FetchMaxBytes", int64(c.FetchMaxBytes)},
		{"MaxOpenSegments", int64(c.MaxOpenSegments)},
		{"FetchSessions", int64(c.FetchSessions)},
		{"ProducerExpiry", int64(c.ProducerExpiry)},
		{"RequestMaxBytes", int64(c.RequestMaxBytes)},
		{"RequestMemory", c.RequestMemory},
		{"RequestTimeout", int64(c.RequestTimeout)},
		{"IdleTimeout", int64(c.IdleTimeout)},
		{"MaxConnections", int64(c.MaxConnections)},
		{"OffsetsPartitions", int64(c.OffsetsPartitions)},
		{"TransactionPartitions", int64(c.TransactionPartitions)},
		{"TransactionMaxTimeout", int64(c.TransactionMaxTimeout)},
		{"TransactionalIDExpiration", int64(c.TransactionalIDExpiration)},
		{"GroupInitialRebalanceDelay", int64(c.GroupInitialRebalanceDelay)},
		{"GroupMinSessionTimeout", int64(c.GroupMinSessionTimeout)},
		{"GroupMaxSessionTimeout", int64(c.GroupMaxSessionTimeout)},
		{"GroupMaxSize", int64(c.GroupMaxSize)},
		{"OffsetsRetention", int64(c.OffsetsRetention)},
		{"RetentionCheckInterval", int64(c.RetentionCheckInterval)},
		{"CleanerBackoff", int64(c.CleanerBackoff)},
		{"CleanerMapBytes", c.CleanerMapBytes},
		{"CleanerBytesPerSecond", c.CleanerBytesPerSecond},
		{"OffsetMetadataMaxBytes", int64(c.OffsetMetadataMaxBytes)},
		{"ConsumerSessionTimeout", int64(c.ConsumerSessionTimeout)},
		{"ConsumerHeartbeatInterval", int64(c.ConsumerHeartbeatInterval)},
		{"ConsumerGroupMaxSize", int64(c.ConsumerGroupMaxSize)},
		{"ConsumerMinSessionTimeout", int64(c.ConsumerMinSessionTimeout)},
		{"ConsumerMaxSessionTimeout", int64(c.ConsumerMaxSessionTimeout)},
		{"ConsumerMinHeartbeatInterval", int64(c.ConsumerMinHeartbeatInterval)},
		{"ConsumerMaxHeartbeatInterval", int64(c.ConsumerMaxHeartbeatInterval)},
	} {
		if n.value < 0 {
			errs = append(errs, fmt.Errorf("%s is negative: %d", n.name, n.value))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("broker config: %w", err)
	}
	return nil
}

func between(name string, d, least, most time.Duration) error {
	if d < least || d > most {
		return fmt.Errorf("%s is %v, not between %v and %v", name, d, least, most)
	}
	return nil
}

func setDefault[T ~uint8 | ~int | ~int32 | ~int64](v *T, d T) {
	if *v == 0 {
		*v = d
	}
}

// splitAddr splits and validates a "host:port" that is advertised to clients.
func splitAddr(addr string) (host string, port int32, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil || n == 0 || host == "" {
		return "", 0, fmt.Errorf("%q is not host:port", addr)
	}
	return host, int32(n), nil
}

func (p FlushPolicy) seglog() seglog.FlushPolicy {
	modes := [...]seglog.FlushMode{FlushAuto: seglog.FlushOS, FlushBatch: seglog.FlushBatch, FlushInterval: seglog.FlushInterval, FlushOS: seglog.FlushOS}
	return seglog.FlushPolicy{Mode: modes[p.Mode], Interval: p.Interval}
}

// checkStreams checks the defaults of streams groups against each other.
func (c *Config) checkStreams() error {
	return (&conf.Defaults{Static: c.topicDefaults}).CheckStreams(nil)
}
