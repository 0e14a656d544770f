// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/millrace/millrace/broker/internal/mesh"
)

// Cluster makes a broker a member of a cluster. The zero value is a single broker. See docs/guide/cluster.md.
type Cluster struct {
	// Peers are the inter-broker addresses, including this broker's, each as "host:port" or as "host" for port 9093.
	// All brokers of a new cluster must have the same list. A broker that joins later lists only a running broker and
	// then itself. Default: none, which means a single broker.
	Peers []string
	// Addr is this broker's entry in Peers. Default: the entry that is an address of this machine. If several entries
	// are, [Config.NodeID] selects one by its position in Peers, counted from 1.
	Addr string
	// Listen is the address that the inter-broker listener binds to. Default: Addr.
	Listen string
	// Secret authenticates the brokers to each other. It must be the same on all brokers and at least 16 bytes long.
	// Anyone who knows it has all permissions. Required.
	Secret string

	// Rack names the broker's rack (broker.rack). The replicas of a partition are placed in different racks.
	// Default: none.
	Rack string
	// Replicas is the replication factor of a topic that is created without one (default.replication.factor), capped at
	// the number of brokers. Internal topics use at least 3, with the same cap. Default: 3 (Kafka: 1).
	Replicas int

	// SessionTimeout is the time without a heartbeat after which other brokers take over a broker's partitions
	// (broker.session.timeout.ms). The minimum is 300ms. Default: 3s (Kafka: 9s).
	SessionTimeout time.Duration
	// ReplicaLag is how long a follower may lag before it is removed from the in-sync replicas
	// (replica.lag.time.max.ms). The minimum is 1s. Default: 10s (Kafka: 30s).
	ReplicaLag time.Duration
	// PreferredLeaderInterval is the time after which partitions move back to their preferred leaders
	// (leader.imbalance.check.interval.seconds). A negative value disables this (auto.leader.rebalance.enable=false).
	// Default: 30s (Kafka: 5min).
	PreferredLeaderInterval time.Duration

	// Dial connects to other brokers. Default: the DialContext method of a net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// peerPort is the default port of a peer.
const peerPort = "9093"

// minSessionTimeout is the lower limit of [Cluster.SessionTimeout]. Raft ticks thirty times per session timeout.
const minSessionTimeout = 300 * time.Millisecond

func (c *Cluster) enabled() bool { return len(c.Peers) > 0 }

// internalReplicas returns the replication factor of internal topics. It is at least 3, because groups and transactions
// must survive the loss of a broker even if user topics need not.
func (c *Cluster) internalReplicas() int { return max(c.Replicas, 3) }

// withPeerPort returns a peer as "host:port".
func withPeerPort(peer string) (string, error) {
	peer = strings.TrimSpace(peer)
	if _, _, err := net.SplitHostPort(peer); err != nil {
		peer = net.JoinHostPort(strings.Trim(peer, "[]"), peerPort)
	}
	if host, _, err := splitAddr(peer); err != nil || strings.ContainsAny(host, "/ ") {
		return "", fmt.Errorf("the peer %.100q is neither host nor host:port", strings.TrimSuffix(peer, ":"+peerPort))
	}
	return peer, nil
}

// OwnAddr returns [Cluster.Addr] as "host:port". If Addr is empty, OwnAddr computes its default. nodeID is the broker's
// id, or 0 if the id is not set.
func (c *Cluster) OwnAddr(ctx context.Context, nodeID int32) (string, error) {
	if c.Addr != "" {
		return withPeerPort(c.Addr)
	}
	var local []string
	for i, peer := range c.Peers {
		peer, err := withPeerPort(peer)
		if err != nil {
			return "", err
		}
		if !isLocalAddr(ctx, peer) {
			continue
		}
		if local = append(local, peer); int32(i+1) == nodeID {
			return peer, nil
		}
	}
	switch len(local) {
	case 1:
		return local[0], nil
	case 0:
		return "", fmt.Errorf("none of the peers %s is an address of this machine: name this broker's with --cluster-addr (Cluster.Addr)", strings.Join(c.Peers, ","))
	default:
		return "", fmt.Errorf("the peers %s are all on this machine: name this broker's with --cluster-addr (Cluster.Addr), or its place in the list with --node-id", strings.Join(local, ","))
	}
}

// isLocalAddr reports whether the host of addr resolves to a loopback address or to an address of a local interface.
func isLocalAddr(ctx context.Context, addr string) bool {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	host, _, _ := net.SplitHostPort(addr)
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", host) // the names of other hosts may not resolve yet
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip)
		})
	})
}

// completeCluster fills in the defaults of a cluster, and checks it.
func (c *Config) completeCluster(ctx context.Context) (err error) {
	cl := &c.Cluster
	setDefault(&cl.Replicas, 3)
	setDefault(&cl.SessionTimeout, 3*time.Second)
	setDefault(&cl.ReplicaLag, 10*time.Second)
	setDefault(&cl.PreferredLeaderInterval, 30*time.Second)
	if cl.Dial == nil {
		cl.Dial = new(net.Dialer).DialContext
	}
	cl.Peers = slices.Clone(cl.Peers)
	for i := range cl.Peers {
		if cl.Peers[i], err = withPeerPort(cl.Peers[i]); err != nil {
			return err
		}
		if slices.Contains(cl.Peers[:i], cl.Peers[i]) {
			return fmt.Errorf("the peer %s is listed twice", cl.Peers[i])
		}
	}
	if cl.Addr, err = cl.OwnAddr(ctx, c.NodeID); err != nil {
		return err
	}
	cl.Listen = cmp.Or(cl.Listen, cl.Addr)
	switch {
	case !slices.Contains(cl.Peers, cl.Addr):
		return fmt.Errorf("this broker's address %s is not among the peers %s", cl.Addr, strings.Join(cl.Peers, ","))
	case len(cl.Secret) < mesh.MinSecret:
		return fmt.Errorf("the brokers need a shared secret of at least %d bytes, but this one has %d: set --cluster-secret-file (Cluster.Secret)", mesh.MinSecret, len(cl.Secret))
	case slices.ContainsFunc(c.Listeners, func(l Listener) bool { return l.Addr == cl.Listen && !strings.HasSuffix(l.Addr, ":0") }):
		return fmt.Errorf("%s is the address of a listener for clients: brokers need a port of their own, such as %s", cl.Listen, peerPort)
	case len(c.Listeners) == 0:
		return errors.New("a cluster member needs a listener for clients")
	case cl.Replicas < 0 || cl.SessionTimeout < minSessionTimeout || cl.ReplicaLag < time.Second:
		return fmt.Errorf("Replicas must not be negative, SessionTimeout not below %v, and ReplicaLag not below 1s", minSessionTimeout)
	case !utf8.ValidString(cl.Rack) || len(cl.Rack) > 255:
		return errors.New("the rack must be UTF-8 of at most 255 bytes")
	}
	return nil
}

// clusterProperties returns the configs that [Config.Set] accepts once [Cluster.Peers] is set.
func clusterProperties() map[string]property {
	replicas := number(func(c *Config) *int { return &c.Cluster.Replicas })
	return map[string]property{
		"default.replication.factor":               replicas,
		"offsets.topic.replication.factor":         likeDefaultReplicas,
		"transaction.state.log.replication.factor": likeDefaultReplicas,
		"broker.session.timeout.ms":                inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.Cluster.SessionTimeout }),
		"replica.lag.time.max.ms":                  inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.Cluster.ReplicaLag }),
		"broker.rack": func(c *Config, v string) error {
			c.Cluster.Rack = v
			return nil
		},
		"leader.imbalance.check.interval.seconds": func(c *Config, v string) error {
			d, err := units(v, time.Second, 1)
			if err == nil && c.Cluster.PreferredLeaderInterval >= 0 {
				c.Cluster.PreferredLeaderInterval = d
			}
			return err
		},
		"auto.leader.rebalance.enable": func(c *Config, v string) error {
			var on bool
			err := boolean(func(*Config) *bool { return &on })(c, v)
			if d := &c.Cluster.PreferredLeaderInterval; err == nil && !on {
				*d = -1
			} else if err == nil {
				*d = max(*d, 0)
			}
			return err
		},
	}
}

func likeDefaultReplicas(*Config, string) error {
	return fmt.Errorf("%w: internal topics have three replicas, or default.replication.factor if that is more", ErrIgnoredProperty)
}

// staticCluster adds the configs that differ in a cluster to set, the result of [Config.static].
func (c *Config) staticCluster(set map[string]string) {
	if c.Cluster.enabled() {
		set["default.replication.factor"] = strconv.Itoa(c.Cluster.Replicas)
		set["offsets.topic.replication.factor"] = strconv.Itoa(c.Cluster.internalReplicas())
		set["min.insync.replicas"] = "2"
	}
}
