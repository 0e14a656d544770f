// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/internal/engine/commitpacing"
	"github.com/millrace/millrace/internal/engine/ending"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// Config configures an App. A zero field selects its default.
type Config struct {
	// Link configures the connection to the brokers. The App sets Group, OnUnreachable and Log.
	Link kafkaio.Config
	// Connect opens that connection. Tests supply an in-memory cluster. Default: kafkaio.Open.
	Connect func(kafkaio.Config) (kafkaio.Cluster, error)

	// Stores is the backend of the state stores. The App closes the stores that it opens, but not the backend. Default:
	// state.Memory().
	Stores       statestore.Backend
	StoreOptions statestore.Options

	Workers   int // goroutines that run tasks. Default: GOMAXPROCS
	Restorers int // tasks that may restore from long changelogs at a time. Default: GOMAXPROCS, from 2 to 8
	// ShareWorkers packs tasks onto few workers under a light load (worker_sharing.go). It is on if Workers is 0.
	ShareWorkers bool

	Guarantee      Guarantee     // Default: ExactlyOnce
	CommitInterval time.Duration // Default: see commitPolicy
	OpenBytes      int64         // uncommitted state of all stores that triggers a commit. Default: 64 MiB
	QueueBytes     int64         // unprocessed input that pauses fetching, for up to four inputs of a task. Default: 2 MiB
	// MemoryLimit bounds the total bytes of stores, their backend, queues, and records in flight to and from the
	// brokers. If StoreOptions.Budget is set, it replaces the stores' share. Default: DefaultMemoryLimit.
	MemoryLimit   int64
	BaseLagBytes  int64         // committed bytes of a store, not yet durable, that trigger a flush. Default: 64 MiB
	BaseLagTime   time.Duration // how long such bytes may wait for a flush. Default: 30s
	PurgeInterval time.Duration // between deletions of consumed records in repartition topics. Default: 30s
	// TopicsInterval is the time between two checks for source topics that are new, have grown or were deleted.
	// Default: 10s.
	TopicsInterval time.Duration

	Replication      int16         // of internal topics. Default: -1, the broker's default
	SessionTimeout   time.Duration // Default: 45s
	RebalanceTimeout time.Duration // Default: 60s
	Instance         string        // static member id in the group. Default: the id kept in the data directory
	Stay             bool          // stay in the group on Close, for a restart within the session timeout
	Address          string        // the program's own host:port, published to all instances. Default: none
	QueryAddress     string        // the host:port that serves package query, also published. Default: none
	CloseTimeout     time.Duration // bounds the close that follows the end of Start's context. Default: 30s

	// Peers is the client that checks whether other instances are alive. Default: only the session timeout detects a
	// dead instance.
	Peers peer.Client
	// Provide creates the source topics that a component such as a connector fills. It is called before the topics are
	// checked. Default: none.
	Provide func(context.Context, kafkaio.Cluster) error

	// How the group leader places standby replicas: see assign.Config.
	Standbys      int    // replicas of each stateful task on other instances. Default: 0
	Warmups       int    // tasks whose state may be copied at a time before a move, or NoWarmups. Default: 2
	AcceptableLag int64  // records by which a replica may lag when its task moves there. Default: 10000
	Rack          string // the instance's rack; standbys of its tasks prefer other racks. Default: none

	// MaxTaskIdle is how long a task waits for an empty input, in order to process its inputs in timestamp order. 0
	// waits only for records that the broker is known to have. NoTaskIdle never waits.
	MaxTaskIdle time.Duration
	// SourceIdleness is how long all inputs of a task must be known to be idle before its stream time advances without
	// records. Default: it never does.
	SourceIdleness time.Duration

	// MaxAhead is how far a record's timestamp may be ahead of the wall clock. A record beyond that is handled by the
	// policy for decoding errors. Default: no limit.
	MaxAhead time.Duration

	// End bounds the input: see [App.AwaitEnd]. Default: the input has no end.
	End *ending.Goal
	// Filled waits until the components that fill source topics have done so. It is called before the ends of the
	// inputs are read. Default: none.
	Filled func(context.Context) error

	// SkipDeletedInput skips input that was deleted before it was read, instead of failing with ErrInputDeleted.
	SkipDeletedInput bool
	// WriteExpiredResults writes results that are older than their topic's retention, instead of failing with
	// task.ErrExpiredResult.
	WriteExpiredResults bool
	// Paused starts the App paused: see [App.Pause].
	Paused bool

	// EmitInterval is the minimum time between two checks of an operator for results that are due by stream time, such
	// as closed windows and join results. Default: at each record.
	EmitInterval time.Duration

	// Trace is called for each record that a task processes. Default: none.
	Trace task.Trace
	// Interceptors may change the records that tasks read and write.
	Interceptors []task.Interceptor

	// Policies handle failed records in operators that have no policy of their own.
	Policies plan.Policies

	// Rescalable makes the application save a description of its topics and stores in the cluster. Changing its
	// partition count later requires that description.
	Rescalable bool

	// OnStoreChange handles a store whose kind or encodings differ from those it was written with. Default:
	// RefuseStore.
	OnStoreChange OnStoreChange

	// TakeOverWithout lists internal topics that a migration from Kafka Streams may find in only one of the programs.
	TakeOverWithout []string

	// OnFailure handles a failure that no policy has handled. Default: StopApp.
	OnFailure OnFailure

	// Listener is called with every change of the App's State, in order, on a goroutine of its own.
	Listener func(State)
	Log      *slog.Logger // Default: slog.Default()

	commits commitpacing.Policy // set by withDefaults
}

// OnFailure is the reaction to a failure that no policy has handled.
type OnFailure int

// The reactions to a failure.
const (
	// StopApp ends the App with the error.
	StopApp OnFailure = iota
	// RestartTasks restarts the tasks of the failed worker from the last commit. The wait before a restart doubles with
	// each consecutive failure, from 1 s up to 30 s.
	RestartTasks
)

// NoTaskIdle is the value of MaxTaskIdle that never waits for an input.
const NoTaskIdle time.Duration = -1

// NoWarmups is the value of Warmups that moves tasks at once, and restores them on their new instance.
const NoWarmups = -1

// maxRack bounds the length of a rack's name, which is sent to all instances.
const maxRack = 249

func (c Config) withDefaults() Config {
	c.ShareWorkers = c.ShareWorkers || c.Workers == 0
	setDefault(&c.Workers, runtime.GOMAXPROCS(0))
	setDefault(&c.Restorers, min(max(2, runtime.GOMAXPROCS(0)), 8))
	c.commits = c.commitPolicy()
	c.CommitInterval = c.commits.Interval
	setDefault(&c.Link.TransactionLinger, time.Second) // no consumer sees a batch before its commit anyway
	setDefault(&c.OpenBytes, 64<<20)
	setDefault(&c.QueueBytes, 2<<20)
	setDefault(&c.MemoryLimit, DefaultMemoryLimit)
	setDefault(&c.BaseLagBytes, 64<<20)
	setDefault(&c.BaseLagTime, 30*time.Second)
	setDefault(&c.PurgeInterval, 30*time.Second)
	setDefault(&c.TopicsInterval, 10*time.Second)
	setDefault(&c.Replication, -1)
	setDefault(&c.SessionTimeout, 45*time.Second)
	setDefault(&c.RebalanceTimeout, time.Minute)
	setDefault(&c.CloseTimeout, 30*time.Second)
	setDefault(&c.Warmups, 2)
	setDefault(&c.AcceptableLag, 10_000)
	if c.End != nil {
		c.SourceIdleness = 0 // an input that has ended is not idle
	}
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Stores == nil {
		c.Stores = statestore.Memory()
	}
	if c.Connect == nil {
		c.Connect = func(lc kafkaio.Config) (kafkaio.Cluster, error) {
			k, err := kafkaio.Open(lc)
			if err != nil {
				return nil, err
			}
			return k, nil
		}
	}
	return c
}

// maxIdle returns MaxTaskIdle in ms.
func (c *Config) maxIdle() int64 {
	if c.MaxTaskIdle < 0 {
		return -1
	}
	return c.MaxTaskIdle.Milliseconds()
}

func setDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// check returns all errors in a Config that has its defaults.
func (c *Config) check() error {
	errs := []error{c.Policies.Check(), task.CheckInterceptors(c.Interceptors)}
	positive := func(name string, v int64) {
		if v < 0 {
			errs = append(errs, fmt.Errorf("%s is negative", name))
		}
	}
	positive("Workers", int64(c.Workers))
	positive("Restorers", int64(c.Restorers))
	positive("CommitInterval", int64(c.CommitInterval))
	positive("OpenBytes", c.OpenBytes)
	positive("QueueBytes", c.QueueBytes)
	positive("MemoryLimit", c.MemoryLimit)
	positive("BaseLagBytes", c.BaseLagBytes)
	positive("BaseLagTime", int64(c.BaseLagTime))
	positive("PurgeInterval", int64(c.PurgeInterval))
	positive("TopicsInterval", int64(c.TopicsInterval))
	positive("SessionTimeout", int64(c.SessionTimeout))
	positive("RebalanceTimeout", int64(c.RebalanceTimeout))
	positive("SourceIdleness", int64(c.SourceIdleness))
	positive("EmitInterval", int64(c.EmitInterval))
	positive("MaxAhead", int64(c.MaxAhead))
	positive("CloseTimeout", int64(c.CloseTimeout))
	positive("Link.MaxRecordBytes", int64(c.Link.MaxRecordBytes))
	positive("Standbys", int64(c.Standbys))
	positive("AcceptableLag", c.AcceptableLag)
	if c.Guarantee != ExactlyOnce && c.Guarantee != AtLeastOnce {
		errs = append(errs, fmt.Errorf("Guarantee is %d: neither ExactlyOnce nor AtLeastOnce", c.Guarantee))
	}
	if c.Warmups < NoWarmups {
		errs = append(errs, fmt.Errorf("Warmups is %d: it must be a number of tasks, or NoWarmups", c.Warmups))
	}
	if strings.ContainsFunc(c.Rack, func(r rune) bool { return !unicode.IsPrint(r) }) || len(c.Rack) > maxRack {
		errs = append(errs, fmt.Errorf("the rack %q is invalid: it must be printable characters, at most %d bytes", c.Rack, maxRack))
	}
	if c.End != nil && c.End.Time < 0 {
		errs = append(errs, errors.New("End.Time is before 1970"))
	}
	if c.Replication < -1 {
		errs = append(errs, fmt.Errorf("Replication is %d", c.Replication))
	}
	if c.Instance != "" && !taskstore.ValidInstanceID(c.Instance) {
		errs = append(errs, fmt.Errorf("the instance id %q is invalid: it must be at most 249 letters, digits, \".\", \"_\" and \"-\"", c.Instance))
	}
	if c.Stay && c.Instance == "" && c.Stores.Dir() == "" {
		errs = append(errs, errors.New("Stay needs an instance id, or stores on disk, whose directory keeps one"))
	}
	if err := errors.Join(checkAddress(c.Address), checkQueryAddress(c.QueryAddress)); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// checkQueryAddress checks an address to which other instances append the paths of their requests.
func checkQueryAddress(addr string) error {
	hostPort, prefix, hasPrefix := strings.Cut(addr, "/")
	if hasPrefix && (hostPort == "" || path.Clean("/"+prefix) != "/"+prefix || prefix == "" || strings.ContainsAny(prefix, "?#")) {
		return fmt.Errorf("the address of this instance, %q, is neither host:port nor host:port/prefix", addr)
	}
	return checkAddress(hostPort)
}

// checkAddress checks that other instances could dial addr.
func checkAddress(addr string) error {
	if addr == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("the address of this instance: %w", err)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || host == "" {
		return fmt.Errorf("the address of this instance, %q, is not host:port", addr)
	}
	return nil
}
