// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/cluster"
	"github.com/millrace/millrace/broker/internal/conf"
	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/machine"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/quorum"
	"github.com/millrace/millrace/broker/internal/replica"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A membership holds the components that a broker has only as a member of a cluster.
type membership struct {
	*cluster.Member
	replicas *replica.Manager // nil until the broker serves
	// server serves other brokers. It has its own request memory, so that producers that wait for followers cannot
	// starve the followers' fetches.
	server *server.Server
}

// join registers the broker with the cluster, and takes its node id and its metadata from there. The broker starts out
// fenced: it cannot lead a partition or be an in-sync replica.
func (b *Broker) join(ctx context.Context) error {
	c := &b.cfg.Cluster
	socket, err := b.cfg.ListenFunc("tcp", c.Listen)
	if err != nil {
		return fmt.Errorf("listen for other brokers: %w", err)
	}
	static := &conf.Defaults{Static: b.cfg.static()}
	m, err := cluster.Join(ctx, cluster.Config{
		FS: b.cfg.fs, Dir: b.cfg.Dir, Secret: c.Secret, Dial: c.Dial, Isolated: b.server.ResetAll, Now: b.cfg.now(),
		ClosedLogs: func() (int, int64) { return topics.ClosedLogs(b.cfg.fs, b.cfg.Dir) },
		Encrypt:    slices.ContainsFunc(b.cfg.Listeners, func(l Listener) bool { return l.TLS != nil }),
		Quorum: quorum.Config{
			Addr: c.Addr, Seeds: c.Peers, Node: b.cfg.NodeID, Place: int32(slices.Index(c.Peers, c.Addr) + 1), Rack: c.Rack, Logger: b.log,
			Control: control.Config{
				SessionTimeout: c.SessionTimeout, PreferredInterval: max(c.PreferredLeaderInterval, 0), InternalReplicas: c.internalReplicas(),
				MinISR:  int32(static.Int("min.insync.replicas")),
				Unclean: strings.EqualFold(static.Text("unclean.leader.election.enable"), "true"),
			},
		},
	}, socket)
	if err != nil {
		return err
	}
	b.cluster, b.meta, b.cfg.NodeID = &membership{Member: m, server: b.newServer()}, m.Meta, m.Self.ID
	return b.awaitInitialBrokers(ctx, "start", func(*meta.Broker) bool { return true })
}

// awaitInitialBrokers blocks in a new cluster until enough brokers satisfy the predicate. Otherwise the first topics
// would get too few replicas. It does not wait after a restart, or if the cluster has a user topic. The string is for
// the log, and says what the brokers must do, such as "start".
func (b *Broker) awaitInitialBrokers(ctx context.Context, to string, fits func(*meta.Broker) bool) error {
	wanted := min(len(b.cfg.Cluster.Peers), b.cfg.Cluster.internalReplicas())
	return b.cluster.AwaitLogged(ctx, "the other brokers of a new cluster to "+to, func(m *meta.Image) bool {
		n := 0
		for other := range m.Brokers.All() {
			if fits(&other) {
				n++
			}
		}
		for t := range m.Topics.All() {
			if !t.Internal {
				return true
			}
		}
		return n >= wanted || b.cluster.Self.Start > 1
	})
}

// serveCluster starts replication, and returns when the controller has unfenced the broker. The goroutines that it
// starts run until the context named serving is canceled.
func (b *Broker) serveCluster(ctx, serving context.Context) error {
	c := b.cluster
	b.watchMetadata()
	b.txns.HandleCalls()
	streams := server.NewStreams()
	c.Mesh.AcceptStreams(streams.Take)
	c.server.SetLimits(&server.Limits{Total: b.cfg.MaxConnections})
	b.wg.Go(func() { c.server.Serve(serving, b.localListener(), streams) })
	b.wg.Go(func() {
		<-serving.Done()
		c.Mesh.AcceptStreams(nil)
		_ = streams.Close()
	})
	b.wg.Go(func() { c.replicas.Run(serving) })
	err := c.AwaitLogged(ctx, "the controller to let this broker serve", func(m *meta.Image) bool { return !b.self(m).Fenced })
	if err != nil {
		return err
	}
	if err := b.awaitInitialBrokers(ctx, "serve", func(other *meta.Broker) bool { return !other.Fenced }); err != nil {
		return err
	}
	c.AwaitVoters(ctx)
	return nil
}

// startReplicas creates the replica manager. The listeners must be open.
func (b *Broker) startReplicas() {
	var endpoints []meta.Endpoint
	for _, l := range b.listeners[:len(b.cfg.Listeners)] {
		endpoints = append(endpoints, meta.Endpoint{Name: l.Name, Host: l.Host, Port: l.Port})
	}
	c := b.cluster
	c.replicas = replica.New(replica.Config{
		Topics: b.topics, Member: c.Member, Endpoints: endpoints, Timeout: b.cfg.Cluster.SessionTimeout, Logger: b.log,
	})
	b.watchConfigs(c.replicas.Configure)
	b.metrics.collectors = append(append(b.metrics.collectors, c.replicas.Collectors()...), newClusterCollector(b))
}

// self returns this broker's registration in the metadata. If the broker was removed from the cluster, the result is
// marked as fenced.
func (b *Broker) self(m *meta.Image) meta.Broker {
	self, ok := m.BrokerWith(b.cluster.Self.Directory)
	self.Fenced = self.Fenced || !ok
	return self
}

// watchMetadata applies the config changes and topic deletions that are made through any broker. On a single broker,
// the request handlers apply them directly.
func (b *Broker) watchMetadata() {
	var last *meta.Image
	b.meta.Watch(func(m *meta.Image, records []meta.Record) {
		deleted, configured := records == nil, records == nil
		for _, r := range records {
			switch r.(type) {
			case meta.RemoveTopic:
				deleted = true
			case meta.Configs:
				configured = true
			}
		}
		if configured {
			b.configsChanged()
		}
		if deleted && last != nil {
			for t := range last.Topics.All() {
				if !m.HasTopic(t.ID) {
					b.groups.TopicDeleted(t.Name)
				}
			}
		}
		last = m
	})
}

// handOver moves the leadership of this broker's partitions to other brokers, and waits until those brokers have
// learned of the move. If no controller is available, handOver gives up after the session timeout.
func (b *Broker) handOver() {
	c := b.cluster
	if c.replicas == nil || c.Isolated() || b.self(b.meta.Image()).Fenced {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.cfg.Cluster.SessionTimeout)
	defer cancel()
	c.replicas.Enter(control.Draining)
	err := c.Await(ctx, func(m *meta.Image) bool { self := b.self(m); return self.Draining || self.Fenced })
	if err == nil {
		c.Spread(ctx)
		c.replicas.Enter(control.Stopped)
		err = c.Await(ctx, func(m *meta.Image) bool { return b.self(m).Fenced })
	}
	if err != nil {
		b.log.Warn("this broker stops without handing over its partitions: no controller is available")
		return
	}
	c.Spread(ctx)
	// Keep serving for a moment: a client that gets NOT_LEADER or NOT_COORDINATOR finds the new broker, whereas some
	// clients give up after a refused connection.
	for end := time.Now().Add(b.cfg.Cluster.SessionTimeout / 3); b.server.Connections() > 0 && time.Now().Before(end); {
		machine.Pause(context.Background(), 10*time.Millisecond)
	}
}

// Failed returns a channel that is closed when a member of a cluster cannot continue, for example because it was
// removed from the cluster. Close also closes the channel. [Broker.Health] returns the reason. For a single broker,
// Failed returns nil.
func (b *Broker) Failed() <-chan struct{} {
	if b.cluster == nil {
		return nil
	}
	return b.cluster.Done()
}

// peerAt returns the inter-broker address of the broker whose first listener advertises addr.
func (b *Broker) peerAt(addr string) (string, bool) {
	if b.cluster == nil {
		return "", false
	}
	for other := range b.meta.Image().Brokers.All() {
		if e := other.Endpoints; len(e) > 0 && net.JoinHostPort(e[0].Host, strconv.Itoa(int(e[0].Port))) == addr {
			return other.Addr, true
		}
	}
	return "", false
}
