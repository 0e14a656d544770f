// SPDX-License-Identifier: Apache-2.0

// Package handler serves the requests of the Kafka protocol.
//
// [Handler.Handle] decodes a request, finds its handler in the table of dispatch.go, and encodes the response. Each
// handler is a method of an API family, a struct that related requests share (families.go). It is in a file named after
// the request. A handler checks the client's permissions with the [Authorizer] before it does anything else.
//
// The handlers validate and translate. Logs, groups, transactions and metadata are managed by the packages in [Deps].
package handler

import (
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/clientmetrics"
	"github.com/millrace/millrace/broker/internal/cluster"
	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/mirror"
	"github.com/millrace/millrace/broker/internal/replica"
	"github.com/millrace/millrace/broker/internal/seglog"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/share"
	"github.com/millrace/millrace/broker/internal/statelog"
	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// Deps are the components that the handlers use. All are required unless their comment says otherwise.
type Deps struct {
	Settings Settings
	Hooks    Hooks

	Logger        *slog.Logger
	Auth          *Authorizer
	Topics        *topics.Registry
	Meta          *meta.Store
	ProducerIDs   *topics.ProducerIDs
	Groups        *group.Coordinator
	Shares        *share.Coordinator
	Transactions  *statelog.Transactions
	Mirror        *mirror.Manager
	Telemetry     *clientmetrics.Receiver
	LocalListener *server.Listener // serves the clients in the broker's process

	Cluster  *cluster.Member  // nil on a single broker
	Replicas *replica.Manager // nil on a single broker
}

// Settings are the static settings that the handlers read. broker.Config documents them.
type Settings struct {
	NodeID           int32
	Rack             string
	FS               vfs.FS
	Dir              string
	AutoCreateTopics bool
	NumPartitions    int32
	FetchMaxBytes    int
	FetchSessions    int
}

// Hooks are the calls from the handlers back into package broker. All are required.
type Hooks struct {
	// RecordCheck returns the application's check for the records of one produced batch, or nil if it has none.
	RecordCheck func(principal, topic string, partition int32) func(seglog.Record) error

	ConfigsChanged   func() // applies the broker's configs after a client may have changed them
	SetLogLevel      func(slog.Level)
	IsStaticConfig   func(name string) bool // reports whether a config sets a field of broker.Config
	IsSecurityConfig func(name string) bool // reports whether a config is about listeners, TLS or SASL
	Go               func(func())           // starts a goroutine that the broker waits for when it closes
}

// A Handler decodes requests and dispatches them to the handlers of their API families. It handles ApiVersions itself.
// It is safe for concurrent use.
type Handler struct {
	env
	apis      []*api // in the order of their keys
	byKey     map[int16]*api
	fetch     *fetchAPI
	telemetry *clientmetrics.Receiver
}

// New returns a Handler for all supported requests.
func New(d Deps) *Handler {
	e := env{
		log: d.Logger, auth: d.Auth, topics: d.Topics, meta: d.Meta, cluster: d.Cluster,
		nodeID: d.Settings.NodeID, localListener: d.LocalListener,
	}
	f := newFamilies(e, &d)
	h := &Handler{env: e, byKey: make(map[int16]*api), fetch: f.fetch, telemetry: d.Telemetry}
	for _, a := range f.apis(h) {
		a.metrics, a.maxResponse = new(metrics.Request), new(atomic.Int64)
		h.apis, h.byKey[a.key.Int16()] = append(h.apis, &a), &a
	}
	return h
}

// RequestMetrics iterates over the live metrics of each supported request key.
func (h *Handler) RequestMetrics() iter.Seq2[kmsg.Key, *metrics.Request] {
	return func(yield func(kmsg.Key, *metrics.Request) bool) {
		for _, a := range h.apis {
			if !yield(a.key, a.metrics) {
				return
			}
		}
	}
}

// FetchStats are the metrics of fetches and fetch sessions.
type FetchStats struct {
	Sessions, SessionPartitions int    // currently cached
	Evicted, Rejected           uint64 // sessions, since the start
	PartitionReads              uint64 // since the start
}

// FetchStats returns the current metrics of fetches.
func (h *Handler) FetchStats() FetchStats {
	s := FetchStats{PartitionReads: h.fetch.partitionReads.Load()}
	s.Sessions, s.SessionPartitions, s.Evicted, s.Rejected = h.fetch.sessions.counts()
	return s
}

// SetFetchEpoch sets the epoch that an existing fetch session expects next. Tests use it to reach the wrap-around.
func (h *Handler) SetFetchEpoch(id, epoch int32) {
	s := h.fetch.sessions.use(id, time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	s.epoch = epoch
}
