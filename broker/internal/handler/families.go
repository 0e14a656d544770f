// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"log/slog"
	"sync/atomic"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/cluster"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/mirror"
	"github.com/millrace/millrace/broker/internal/replica"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// The request handlers are grouped into API families. Each family is a struct with the dependencies that its handlers
// need.

// env holds the dependencies that all API families share. Its methods look up topics, brokers and features.
type env struct {
	log           *slog.Logger
	auth          *Authorizer
	topics        *topics.Registry
	meta          *meta.Store
	cluster       *cluster.Member // nil on a single broker
	nodeID        int32
	localListener *server.Listener
}

// produceAPI handles Produce.
type produceAPI struct {
	env
	txns      *statelog.Transactions
	unpackers *unpackers
	hooks     Hooks
}

// fetchAPI handles Fetch, ListOffsets and OffsetForLeaderEpoch.
type fetchAPI struct {
	env
	sessions *fetchSessions
	replicas *replica.Manager // nil on a single broker
	maxBytes int              // the size limit of one response
	rack     string

	partitionReads atomic.Uint64
}

// groupAPI handles FindCoordinator, committed offsets, and classic, consumer and streams groups.
type groupAPI struct {
	env
	groups  *group.Coordinator
	shares  *share.Coordinator     // deletes groups, including the state of share groups
	txns    *statelog.Transactions // for FindCoordinator
	creator *topicAPI              // creates the internal topics of streams groups
}

// shareAPI handles the requests of share groups.
type shareAPI struct {
	env
	groups   *group.Coordinator
	shares   *share.Coordinator
	maxBytes int // the size limit of one response
}

// transactionAPI handles producer ids and transactions.
type transactionAPI struct {
	env
	txns   *statelog.Transactions
	groups *group.Coordinator
	ids    *topics.ProducerIDs
	late   lateRequests
}

// topicAPI handles Metadata and the requests that create, describe and delete topics, partitions and records.
type topicAPI struct {
	env
	groups        *group.Coordinator // notified of deleted topics
	shares        *share.Coordinator // notified of deleted topics
	autoCreate    bool
	numPartitions int32
	unknown       unknownTopics
}

// configAPI handles the requests that list, describe and alter configs.
type configAPI struct {
	env
	mirror *mirror.Manager
	hooks  Hooks
}

// clusterAPI handles the requests about brokers, the quorum, features, leaders, reassignments and log directories.
type clusterAPI struct {
	env
	fs  vfs.FS
	dir string
}

// securityAPI handles SASL, users and ACLs.
type securityAPI struct{ env }

// clientAPI handles the quotas and the telemetry of clients.
type clientAPI struct {
	env
	telemetry *clientmetrics.Receiver
}

// families holds one value of each API family.
type families struct {
	produce     *produceAPI
	fetch       *fetchAPI
	group       *groupAPI
	share       *shareAPI
	transaction *transactionAPI
	topic       *topicAPI
	config      *configAPI
	cluster     *clusterAPI
	security    *securityAPI
	client      *clientAPI
}

func newFamilies(e env, d *Deps) *families {
	s := &d.Settings
	topic := &topicAPI{env: e, groups: d.Groups, shares: d.Shares, autoCreate: s.AutoCreateTopics, numPartitions: s.NumPartitions}
	return &families{
		produce:     &produceAPI{env: e, txns: d.Transactions, unpackers: newUnpackers(), hooks: d.Hooks},
		fetch:       &fetchAPI{env: e, sessions: newFetchSessions(s.FetchSessions), replicas: d.Replicas, maxBytes: s.FetchMaxBytes, rack: s.Rack},
		group:       &groupAPI{env: e, groups: d.Groups, shares: d.Shares, txns: d.Transactions, creator: topic},
		share:       &shareAPI{env: e, groups: d.Groups, shares: d.Shares, maxBytes: s.FetchMaxBytes},
		transaction: &transactionAPI{env: e, txns: d.Transactions, groups: d.Groups, ids: d.ProducerIDs},
		topic:       topic,
		config:      &configAPI{env: e, mirror: d.Mirror, hooks: d.Hooks},
		cluster:     &clusterAPI{env: e, fs: s.FS, dir: s.Dir},
		security:    &securityAPI{env: e},
		client:      &clientAPI{env: e, telemetry: d.Telemetry},
	}
}
