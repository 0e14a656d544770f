// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/mesh"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// Config configures a member. All fields are required.
type Config struct {
	FS     vfs.FS
	Dir    string
	Quorum quorum.Config // its Rand is ignored

	Secret  string
	Encrypt bool // see [mesh.Config]
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error)

	// ClosedLogs returns how many logs in Dir are unchanged since a clean stop, and the sum of their end offsets.
	ClosedLogs func() (n int, ends int64)
	// Isolated is called when the member has lost contact with the controller. It must not block.
	Isolated func()
	Now      time.Time // the broker's start time
}

// A Member is a broker's membership in a cluster. It is safe for concurrent use.
type Member struct {
	Mesh *mesh.Mesh
	Meta *meta.Store
	Self meta.Broker // this broker's registration, as of joining

	cfg    Config
	log    *slog.Logger
	disk   *quorum.Disk
	events chan event // functions to run on the goroutine that owns the Raft node
	probed atomic.Pointer[probeReply]

	ctx    context.Context // ends at Close, or when the node fails: see [Member.Err]
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup

	joined, isolated atomic.Bool
	status           atomic.Pointer[quorum.Status]

	mu      sync.Mutex
	updates []quorum.Update // not published yet
	arrived chan struct{}   // signals that the field updates may be non-empty
	image   *meta.Image     // the metadata that was published last
	moved   chan struct{}   // closed when image is replaced
	pending *proposal
}

// An event is a function that runs on the goroutine that owns the Raft node.
type event func(n *quorum.Node, now time.Time)

// Join founds a cluster or joins one, and returns once the controller has registered this run of the broker. A run is
// the time from a start to the next stop. The broker is fenced until it reports that it is serving. The member takes
// ownership of socket, on which other brokers connect.
func Join(ctx context.Context, cfg Config, socket net.Listener) (_ *Member, err error) {
	m := &Member{
		cfg: cfg, log: cfg.Quorum.Logger, events: make(chan event, 256),
		arrived: make(chan struct{}, 1), image: new(meta.Image), moved: make(chan struct{}),
	}
	m.Meta = meta.Replicated(m.image, m)
	m.status.Store(new(quorum.Status))
	if m.disk, err = quorum.OpenDisk(cfg.FS, cfg.Dir, 1+rand.Uint64N(1<<53)); err != nil { // JSON keeps 53 bits
		return nil, errors.Join(err, socket.Close())
	}
	m.ctx, m.cancel = context.WithCancelCause(context.Background())
	m.Mesh, err = mesh.New(mesh.Config{
		Secret: cfg.Secret, Encrypt: cfg.Encrypt, Dial: cfg.Dial, Timeout: m.session(), Logger: m.log,
		Message: m.receive, Refused: func(ctx context.Context, addr string) {
			m.post(ctx, func(n *quorum.Node, now time.Time) { n.Refused(now, addr) })
		},
	}, socket)
	if err != nil {
		m.cancel(err)
		return nil, err
	}
	if err := m.start(ctx); err != nil {
		return nil, errors.Join(err, m.Close(false))
	}
	return m, nil
}

func (m *Member) session() time.Duration { return m.cfg.Quorum.Control.SessionTimeout }

func (m *Member) start(ctx context.Context) error {
	m.registerHandlers()
	if !m.disk.Member() {
		if err := m.findCluster(ctx); err != nil {
			return err
		}
	}
	m.checkLogs()
	cfg := m.cfg.Quorum
	cfg.Rand = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	node, err := quorum.Start(cfg, m.disk, time.Now())
	if err != nil {
		return err
	}
	self := node.Heartbeat()
	m.wg.Go(func() { m.cancel(m.run(node)) })
	m.wg.Go(m.publishAll)
	defer m.joined.Store(true)
	return m.AwaitLogged(ctx, "a majority of the cluster's brokers", func(image *meta.Image) bool {
		m.Self, _ = image.BrokerWith(self.Directory)
		return m.Self.Start == self.Start && m.Self.Nonce == self.Nonce
	})
}

// checkLogs clears the record of the last clean stop if logs have changed since that stop. The change is in memory
// only, and [quorum.Start] saves it.
func (m *Member) checkLogs() {
	self := &m.disk.Self
	if self.CleanEpoch == 0 {
		return
	}
	if logs, ends := m.cfg.ClosedLogs(); self.CheckLogs(logs, ends) {
		m.log.Warn("the logs have changed since the last clean stop, by a crash or damage: this broker may be missing records",
			"logs", self.CleanLogs, "intact", logs)
	}
}

// errClosed is [Member.Err] after Close.
var errClosed = errors.New("the broker has left the cluster")

// Close leaves the cluster. The caller sets clean if all logs are synced and closed. The broker then stays eligible as
// a leader.
func (m *Member) Close(clean bool) error {
	m.cancel(errClosed)
	m.wg.Wait()
	m.Mesh.Close()
	if !clean {
		return nil
	}
	logs, ends := m.cfg.ClosedLogs()
	return m.disk.MarkClean(m.Self.Epoch, logs, ends)
}

// Done returns a channel that is closed when the member has stopped permanently.
func (m *Member) Done() <-chan struct{} { return m.ctx.Done() }

// Err returns why the member has stopped, or nil.
func (m *Member) Err() error { return context.Cause(m.ctx) }

// post queues e for the node's goroutine, unless ctx ends or the member stops first.
func (m *Member) post(ctx context.Context, e event) {
	select {
	case m.events <- e:
	case <-ctx.Done():
	case <-m.ctx.Done():
	}
}

func (m *Member) receive(_ context.Context, b []byte) {
	message := new(quorum.Message)
	if err := json.Unmarshal(b, message); err != nil {
		m.log.Warn("a message from another broker is invalid", "err", err)
		return
	}
	select {
	case m.events <- func(n *quorum.Node, now time.Time) { n.Receive(now, message) }:
	default: // the node is blocked on its disk or not started yet; senders retry important messages
	}
}

// Report sends the state of the broker's replicas to the controller.
func (m *Member) Report(ctx context.Context, r control.Report) {
	m.post(ctx, func(n *quorum.Node, now time.Time) { n.Report(now, r) })
}

// run owns the node until the member ends, or the node fails.
func (m *Member) run(n *quorum.Node) error {
	ticker := newTicker(&m.cfg.Quorum)
	defer ticker.Stop()
	for {
		select {
		case <-m.ctx.Done():
			return nil
		case <-ticker.C:
			n.Tick(time.Now())
			ticker.fired = true
		case e := <-m.events:
			e(n, time.Now())
			for range len(m.events) {
				(<-m.events)(n, time.Now())
			}
		}
		fx, err := n.Drain(time.Now())
		if err == nil {
			err = m.carryOut(&fx)
		}
		if err == nil {
			err = m.checkStatus(n.Status())
		}
		if err != nil {
			m.log.Error("this broker can't be a member of the cluster", "err", err)
			m.isolated.Store(true)
			m.cfg.Isolated()
			return err
		}
		ticker.set(n.Calm(time.Now()))
	}
}

func (m *Member) carryOut(fx *quorum.Effects) error {
	for i := range fx.Messages {
		b, err := json.Marshal(&fx.Messages[i].Message)
		if err != nil {
			return err
		}
		m.Mesh.Send(fx.Messages[i].Addr, b)
	}
	if len(fx.Updates) > 0 {
		m.mu.Lock()
		m.updates = append(m.updates, fx.Updates...)
		m.mu.Unlock()
		select {
		case m.arrived <- struct{}{}:
		default:
		}
	}
	return nil
}

// checkStatus acts on the controller's responses. It isolates the member (see [Member.Isolated]) if they stop coming.
// If the controller keeps rejecting the broker, checkStatus first isolates the member and later returns an error. A
// brief rejection is ignored, because its cause may be another broker that died a moment ago.
func (m *Member) checkStatus(s quorum.Status) error {
	if *m.status.Load() != s {
		m.status.Store(&s)
	}
	patience := 2 * m.session()
	switch refused := time.Since(s.Refused); {
	case s.Refusal == "":
		m.isolate(m.joined.Load() && time.Since(s.Answered) > patience)
	case refused > patience:
		return fmt.Errorf("the controller rejects this broker: %s", s.Refusal)
	// The delay lets a removed broker respond to the request that removed it.
	case refused > m.session()/2 && !m.isolated.Swap(true):
		m.cfg.Isolated()
	}
	return nil
}

func (m *Member) isolate(isolated bool) {
	switch {
	case m.isolated.Swap(isolated) == isolated:
	case isolated:
		m.log.Error("this broker can't reach the controller, and serves no clients until a majority of the brokers is reachable")
		m.cfg.Isolated()
	default:
		m.log.Info("this broker can reach the controller again")
	}
}

// Isolated reports whether the controller has not responded for two session timeouts. After that time, other brokers
// may have taken over this broker's partitions.
func (m *Member) Isolated() bool { return m.isolated.Load() }

// Unconfirmed reports whether other brokers may have taken over this broker's partitions without its knowledge. That is
// possible if the broker knows no controller, or has had no response for half a session timeout. If this broker is the
// controller and is cut off, it notices only when it steps down, because it responds to its own heartbeats.
func (m *Member) Unconfirmed() bool {
	s := m.status.Load()
	return s.Leader == 0 || time.Since(s.Answered) > m.session()/2
}

// Controller returns the active controller, if one is known.
func (m *Member) Controller() (meta.Broker, bool) {
	return m.Meta.Image().BrokerWith(m.status.Load().Leader)
}

// AwaitVoters blocks until the quorum has its target number of voters, for at most one session timeout. A new cluster
// with too few voters would stop if it lost its first broker.
func (m *Member) AwaitVoters(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, m.session())
	defer cancel()
	for !m.status.Load().Settled && machine.Pause(ctx, m.cfg.Quorum.Tick()/10) {
	}
}
