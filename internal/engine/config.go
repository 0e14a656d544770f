// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/state"
)

// Config is what a run of a plan needs to know. The zero value of a field means
// the default in its comment.
type Config struct {
	// Link says how to reach the brokers. Group, OnAway and Log are set by the App.
	Link kafkaio.Config
	// Connect opens the link. kafkaio.Open; tests give a cluster in memory.
	Connect func(kafkaio.Config) (kafkaio.Cluster, error)

	// Stores is where state lies. state.Memory(). The App closes what it opens
	// there, not the backend.
	Stores       state.Backend
	StoreOptions state.Options

	Workers   int // goroutines that run tasks. GOMAXPROCS
	Restorers int // tasks that read long changelogs at a time. GOMAXPROCS, from 2 to 8
	// ShareWorkers lets tasks share few workers under a light load: see sharing.go. It is set where Workers is not.
	ShareWorkers bool

	Guarantee      Guarantee     // ExactlyOnce
	CommitInterval time.Duration // 100ms, under at-least-once 30s
	OpenBytes      int64         // uncommitted state that brings a commit on, all stores together. 64 MiB
	QueueBytes     int64         // fetched and not processed, for each task of up to four inputs, before these are paused. 2 MiB
	// MemoryLimit is the memory, in bytes, that stores, their backend, queues and what is
	// under way to and from the brokers may take all together. A StoreOptions.Budget is
	// used as it is, for the stores' part. DefaultMemoryLimit.
	MemoryLimit   int64
	BaseLagBytes  int64         // committed bytes of a store that are not durable before a flush. 64 MiB
	BaseLagTime   time.Duration // their age before a flush. 30s
	PurgeInterval time.Duration // between deletions of what was read of repartition topics. 30s
	// TopicsInterval is the time between two looks for source topics that are new, have
	// grown or are gone. 10s
	TopicsInterval time.Duration

	Replication      int16         // of internal topics. -1: the broker's default
	SessionTimeout   time.Duration // 45s
	RebalanceTimeout time.Duration // 60s
	Instance         string        // id of this instance in the group, which a restart keeps. That of the data directory
	Stay             bool          // remain a member of the group on Close, for a restart within the session
	Address          string        // host:port of the program's own, told to all instances. "": none
	QueryAddress     string        // host:port at which package query is answered, likewise
	CloseTimeout     time.Duration // the bound of the close that the end of Start's context brings. 30s

	// Peers asks other instances at their QueryAddress whether they run. Without, only the end of a session tells.
	Peers peer.Client
	// Provide creates the source topics that something beside the application fills. It is called before topics are checked. Nil: none.
	Provide func(context.Context, kafkaio.Cluster) error

	// How the leader of the group deals out copies of state: see assign.Config.
	Standbys      int    // of each stateful task, at other instances
	Warmups       int    // tasks that are copied at a time before they move. 2; NoWarmups
	AcceptableLag int64  // records that a copy may be behind for its task to move there. 10000
	Rack          string // where the instance stands: copies of its tasks go to other racks first. "": not said

	// MaxTaskIdle is how long a task waits for data of an input that has none, so that
	// the records of its inputs come in the order of time: 0 waits only for data that
	// the broker is known to have, NoTaskIdle for nothing.
	MaxTaskIdle time.Duration
	// SourceIdleness is for how long all inputs of a task must be known to have
	// nothing new for its stream time to go on. 0: it never does without a record.
	SourceIdleness time.Duration

	// MaxAhead is how far ahead of the clock the time of a record may be. One that is further
	// meets the policy for records that cannot be decoded. 0: any time is taken.
	MaxAhead time.Duration

	// SkipDeletedInput goes on where input was deleted before it was read, instead of failing with ErrInputDeleted.
	SkipDeletedInput bool
	// WriteExpiredResults writes results that are older than their topic's retention, instead of failing with task.ErrExpiredResult.
	WriteExpiredResults bool

	// EmitInterval is the shortest time between two looks of an operator for results
	// that are due by stream time: of windows on close, of joins. 0: at each record.
	EmitInterval time.Duration

	// Trace is told of each record that a task takes. Nil: of none.
	Trace task.Trace
	// Interceptors may change the records that tasks read and write.
	Interceptors []task.Interceptor

	// Policies are those for records that fail, where a node has none of its own.
	Policies plan.Policies

	// Rescalable has the application keep its layout in the cluster, where a rescale looks for it.
	Rescalable bool

	// OnStoreChange says what happens at a store whose kind or encodings are others than
	// it was written with. RefuseStore.
	OnStoreChange OnStoreChange

	// TakeOverWithout is takeover.Config.Without.
	TakeOverWithout []string

	// OnFailure says what a failure that no policy gets over ends. StopApp.
	OnFailure OnFailure

	// Listener is called with every change of state, in order, on a goroutine of
	// its own.
	Listener func(State)
	Log      *slog.Logger // slog.Default()
}

// OnFailure is what a failure ends that no policy gets over.
type OnFailure int

// What a failure ends.
const (
	// StopApp ends the App with the error.
	StopApp OnFailure = iota
	// RestartTasks ends the tasks of the worker that has failed, and starts them again
	// from the last commit, after a wait that doubles from 1 s up to 30 s as long as
	// failures follow each other.
	RestartTasks
)

// NoTaskIdle is the MaxTaskIdle of tasks that wait for no input.
const NoTaskIdle time.Duration = -1

// NoWarmups is the Warmups of tasks that move at once and are restored at their new place.
const NoWarmups = -1

// maxRack bounds the name of a rack, which all instances are told.
const maxRack = 249

func (c Config) withDefaults() Config {
	c.ShareWorkers = c.ShareWorkers || c.Workers == 0
	setDefault(&c.Workers, runtime.GOMAXPROCS(0))
	setDefault(&c.Restorers, min(max(2, runtime.GOMAXPROCS(0)), 8))
	if c.Guarantee == ExactlyOnce {
		setDefault(&c.CommitInterval, 100*time.Millisecond)
	}
	setDefault(&c.CommitInterval, 30*time.Second)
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
	if c.Log == nil {
		c.Log = slog.Default()
	}
	if c.Stores == nil {
		c.Stores = state.Memory()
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

// maxIdle is MaxTaskIdle in ms.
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

// check returns all that is wrong, after withDefaults.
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
		errs = append(errs, fmt.Errorf("Warmups is %d: a number of tasks, or NoWarmups", c.Warmups))
	}
	if strings.ContainsFunc(c.Rack, func(r rune) bool { return !unicode.IsPrint(r) }) || len(c.Rack) > maxRack {
		errs = append(errs, fmt.Errorf("the rack %q is not a name of printable characters, at most %d bytes", c.Rack, maxRack))
	}
	if c.Replication < -1 {
		errs = append(errs, fmt.Errorf("Replication is %d", c.Replication))
	}
	if c.Instance != "" && !taskstore.ValidInstanceID(c.Instance) {
		errs = append(errs, fmt.Errorf("the instance's id %q is not of letters, digits, \".\", \"_\" and \"-\", at most 249", c.Instance))
	}
	if c.Stay && c.Instance == "" && c.Stores.Dir() == "" {
		errs = append(errs, errors.New("Stay needs the instance's id, or stores with a folder where one is kept"))
	}
	if err := errors.Join(checkAddress(c.Address), checkAddress(c.QueryAddress)); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// checkAddress holds an address that others are told to be one that they can dial.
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
