// SPDX-License-Identifier: Apache-2.0

package handler

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/quota"
	"github.com/millrace/millrace/broker/internal/server"
	"github.com/millrace/millrace/broker/internal/wire"
)

// errUnsupported closes the connection, as Kafka does. The broker cannot respond, because it does not know the format
// that the client expects.
var errUnsupported = errors.New("request key or version is not supported")

// ErrIsolated closes the connections of clients, so that they turn to other brokers.
var ErrIsolated = errors.New("this broker can't reach the cluster's controller")

// A request is one decoded request. Byte slices in it alias the connection's
// read buffer: they are valid until the handler returns.
type request struct {
	kmsg.Request
	conn     *server.Conn
	clientID string
	usage    *quota.Usage
	closeErr error // if set, the connection is closed; for errors that no response can report
}

// client identifies the sender to the group coordinator.
func (r *request) client() group.Client { return group.Client{ID: r.clientID, Host: r.conn.Host} }

// A handleFunc handles one request. If it returns nil, no response is sent. ctx ends when the client disconnects or the
// broker closes.
type handleFunc func(ctx context.Context, req *request) kmsg.Response

// An api describes one supported request key.
type api struct {
	key          kmsg.Key
	min, max     int16
	advertisesV0 bool // ApiVersions reports 0 as the minimum version
	retains      bool // the handler keeps bytes of the request, so the frame is copied first
	large        bool // the response can be far larger than the request, so memory is reserved first
	handle       handleFunc
	metrics      *metrics.Request
	maxResponse  *atomic.Int64 // size in bytes of the largest response so far
}

// apis returns the supported requests in the order of their keys.
func (f *families) apis(h *Handler) []api {
	return []api{
		// librdkafka before 2.9 disables gzip, snappy and lz4 if the minimum version is above 0 (KAFKA-18659).
		{key: kmsg.Produce, min: 3, max: 13, advertisesV0: true, handle: f.produce.produce},
		{key: kmsg.Fetch, min: 4, max: 18, handle: f.fetch.fetch},
		{key: kmsg.ListOffsets, min: 1, max: 11, handle: f.fetch.listOffsets},
		{key: kmsg.Metadata, min: 0, max: 13, large: true, handle: f.topic.metadata},
		{key: kmsg.OffsetCommit, min: 2, max: 10, retains: true, handle: f.group.offsetCommit},
		{key: kmsg.OffsetFetch, min: 1, max: 10, large: true, retains: true, handle: f.group.offsetFetch},
		{key: kmsg.FindCoordinator, min: 0, max: 6, handle: f.group.findCoordinator},
		{key: kmsg.JoinGroup, min: 0, max: 9, retains: true, handle: f.group.joinGroup},
		{key: kmsg.Heartbeat, min: 0, max: 4, retains: true, handle: f.group.heartbeat},
		{key: kmsg.LeaveGroup, min: 0, max: 5, retains: true, handle: f.group.leaveGroup},
		{key: kmsg.SyncGroup, min: 0, max: 5, retains: true, handle: f.group.syncGroup},
		{key: kmsg.DescribeGroups, min: 0, max: 6, large: true, retains: true, handle: f.group.describeGroups},
		{key: kmsg.ListGroups, min: 0, max: 5, large: true, retains: true, handle: f.group.listGroups},
		{key: kmsg.SASLHandshake, min: 0, max: 1, handle: f.security.saslHandshake},
		{key: kmsg.ApiVersions, min: 0, max: 5, handle: h.apiVersions},
		{key: kmsg.CreateTopics, min: 2, max: 7, handle: f.topic.createTopics},
		{key: kmsg.DeleteTopics, min: 1, max: 6, handle: f.topic.deleteTopics},
		{key: kmsg.DeleteRecords, min: 0, max: 2, handle: f.topic.deleteRecords},
		{key: kmsg.InitProducerID, min: 0, max: 5, retains: true, handle: f.transaction.initProducerID},
		{key: kmsg.OffsetForLeaderEpoch, min: 2, max: 4, handle: f.fetch.offsetForLeaderEpoch},
		{key: kmsg.AddPartitionsToTxn, min: 0, max: 5, retains: true, handle: f.transaction.addPartitionsToTxn},
		{key: kmsg.AddOffsetsToTxn, min: 0, max: 4, retains: true, handle: f.transaction.addOffsetsToTxn},
		{key: kmsg.EndTxn, min: 0, max: 5, retains: true, handle: f.transaction.endTxn},
		{key: kmsg.WriteTxnMarkers, min: 1, max: 2, retains: true, handle: f.transaction.writeTxnMarkers},
		{key: kmsg.TxnOffsetCommit, min: 0, max: 6, retains: true, handle: f.transaction.txnOffsetCommit},
		{key: kmsg.DescribeACLs, min: 1, max: 3, large: true, handle: f.security.describeACLs},
		{key: kmsg.CreateACLs, min: 1, max: 3, handle: f.security.createACLs},
		{key: kmsg.DeleteACLs, min: 1, max: 3, handle: f.security.deleteACLs},
		{key: kmsg.DescribeConfigs, min: 1, max: 4, large: true, handle: f.config.describeConfigs},
		{key: kmsg.AlterConfigs, min: 0, max: 2, handle: f.config.alterConfigs},
		{key: kmsg.AlterReplicaLogDirs, min: 1, max: 2, handle: f.cluster.alterReplicaLogDirs},
		{key: kmsg.DescribeLogDirs, min: 1, max: 5, large: true, handle: f.cluster.describeLogDirs},
		{key: kmsg.SASLAuthenticate, min: 0, max: 2, handle: f.security.saslAuthenticate},
		{key: kmsg.CreatePartitions, min: 0, max: 3, handle: f.topic.createPartitions},
		{key: kmsg.DeleteGroups, min: 0, max: 3, retains: true, handle: f.group.deleteGroups},
		{key: kmsg.ElectLeaders, min: 0, max: 2, handle: f.cluster.electLeaders},
		{key: kmsg.IncrementalAlterConfigs, min: 0, max: 1, handle: f.config.incrementalAlterConfigs},
		{key: kmsg.AlterPartitionAssignments, min: 0, max: 1, handle: f.cluster.alterReassignments},
		{key: kmsg.ListPartitionReassignments, min: 0, max: 0, handle: f.cluster.listReassignments},
		{key: kmsg.OffsetDelete, min: 0, max: 0, retains: true, handle: f.group.offsetDelete},
		{key: kmsg.DescribeClientQuotas, min: 0, max: 1, large: true, handle: f.client.describeClientQuotas},
		{key: kmsg.AlterClientQuotas, min: 0, max: 1, handle: f.client.alterClientQuotas},
		{key: kmsg.DescribeUserSCRAMCredentials, min: 0, max: 0, large: true, handle: f.security.describeUsers},
		{key: kmsg.AlterUserSCRAMCredentials, min: 0, max: 0, handle: f.security.alterUsers},
		{key: kmsg.DescribeQuorum, min: 0, max: 2, handle: f.cluster.describeQuorum},
		{key: kmsg.UpdateFeatures, min: 0, max: 2, handle: f.cluster.updateFeatures},
		{key: kmsg.DescribeCluster, min: 0, max: 2, handle: f.cluster.describeCluster},
		{key: kmsg.DescribeProducers, min: 0, max: 0, large: true, handle: f.transaction.describeProducers},
		{key: kmsg.UnregisterBroker, min: 0, max: 0, handle: f.cluster.unregisterBroker},
		{key: kmsg.DescribeTransactions, min: 0, max: 0, retains: true, handle: f.transaction.describeTransactions},
		{key: kmsg.ListTransactions, min: 0, max: 2, large: true, retains: true, handle: f.transaction.listTransactions},
		{key: kmsg.ConsumerGroupHeartbeat, min: 0, max: 1, retains: true, handle: f.group.consumerGroupHeartbeat},
		{key: kmsg.ConsumerGroupDescribe, min: 0, max: 1, large: true, retains: true, handle: f.group.consumerGroupDescribe},
		{key: kmsg.GetTelemetrySubscriptions, min: 0, max: 0, handle: f.client.getTelemetrySubscriptions},
		{key: kmsg.PushTelemetry, min: 0, max: 0, handle: f.client.pushTelemetry},
		{key: kmsg.ListConfigResources, min: 0, max: 1, handle: f.config.listConfigResources},
		{key: kmsg.DescribeTopicPartitions, min: 0, max: 0, large: true, handle: f.topic.describeTopicPartitions},
		{key: kmsg.ShareGroupHeartbeat, min: 1, max: 1, handle: f.share.shareGroupHeartbeat},
		{key: kmsg.ShareGroupDescribe, min: 1, max: 1, large: true, handle: f.share.shareGroupDescribe},
		{key: kmsg.ShareFetch, min: 1, max: 2, handle: f.share.shareFetch},
		{key: kmsg.ShareAcknowledge, min: 1, max: 2, handle: f.share.shareAcknowledge},
		{key: kmsg.StreamsGroupHeartbeat, min: 0, max: 1, retains: true, handle: f.group.streamsGroupHeartbeat},
		{key: kmsg.StreamsGroupDescribe, min: 0, max: 1, large: true, retains: true, handle: f.group.streamsGroupDescribe},
		{key: kmsg.DescribeShareGroupOffsets, min: 0, max: 1, large: true, handle: f.share.describeShareGroupOffsets},
		{key: kmsg.AlterShareGroupOffsets, min: 0, max: 0, handle: f.share.alterShareGroupOffsets},
		{key: kmsg.DeleteShareGroupOffsets, min: 0, max: 0, handle: f.share.deleteShareGroupOffsets},
		{key: kmsg.StreamsGroupTopologyDescriptionUpdate, min: 0, max: 0, retains: true, handle: f.group.updateTopologyDescription},
	}
}

// Handle serves one request frame. It appends the response, with its length prefix, to out, which the caller releases.
// If it appends nothing, no response is due. An error closes the connection.
func (h *Handler) Handle(ctx context.Context, c *server.Conn, frame []byte, out *server.Answer) error {
	if h.cluster != nil && h.cluster.Isolated() {
		c.Reset()
		return ErrIsolated
	}
	header, body, err := wire.ParseHeader(frame)
	if err != nil {
		return err
	}
	a, ok := h.byKey[header.Key]
	if !ok {
		return fmt.Errorf("%w: key %d version %d", errUnsupported, header.Key, header.Version)
	}
	if header.Version < a.min || header.Version > a.max {
		if a.key == kmsg.ApiVersions {
			return out.AppendResponse(header.CorrelationID, unsupportedApiVersions(a))
		}
		return fmt.Errorf("%w: %s version %d", errUnsupported, a.key.Name(), header.Version)
	}
	ctx, usage := c.BeginUsage(ctx, header)
	defer usage.End()
	req, err := decode(a, header, body)
	if err != nil {
		return fmt.Errorf("decode %s version %d: %w", a.key.Name(), header.Version, err)
	}
	r := &request{Request: req, conn: c, clientID: header.ClientID, usage: usage}
	if !declaresChecks(a.key) && h.auth.isRestricted(r) {
		return fmt.Errorf("%s: %w", a.key.Name(), errUnchecked)
	}
	c.Timing.Begin(a.metrics)
	if a.large && !namesTopics(req) {
		start := time.Now()
		if err := out.Reserve(ctx, a.maxResponse.Load()); err != nil {
			return err
		}
		c.Timing.Waited(start)
	}
	resp := a.handle(ctx, r)
	usage.Throttle(resp, c.Timing.Parked())
	c.Timing.End(waitsForCoordinator(a.key))
	if resp == nil {
		return r.closeErr
	}
	err = out.AppendResponse(header.CorrelationID, resp)
	out.Settle(a.maxResponse)
	return err
}

// namesTopics reports whether a request is limited to the topics that it names, which keeps its response small.
func namesTopics(req kmsg.Request) bool {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return len(req.Topics) > 0
	case *kmsg.DescribeLogDirsRequest:
		return req.Topics != nil
	default:
		return false
	}
}

func decode(a *api, h wire.Header, body []byte) (kmsg.Request, error) {
	body, err := wire.Check(h.Key, h.Version, body)
	if err != nil {
		return nil, err
	}
	if a.retains {
		body = bytes.Clone(body)
	}
	req := a.key.Request()
	req.SetVersion(h.Version)
	return req, req.ReadFrom(body)
}

// waitsForCoordinator reports whether a request's handler only calls a group coordinator. The metrics count the whole
// time of such a request as waiting, because it waits for the coordinator's log or for other members.
func waitsForCoordinator(key kmsg.Key) bool {
	switch key {
	case kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.JoinGroup, kmsg.Heartbeat, kmsg.LeaveGroup, kmsg.SyncGroup,
		kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareAcknowledge,
		kmsg.DescribeGroups, kmsg.ListGroups, kmsg.DeleteGroups, kmsg.OffsetDelete,
		kmsg.ConsumerGroupHeartbeat, kmsg.ConsumerGroupDescribe,
		kmsg.StreamsGroupHeartbeat, kmsg.StreamsGroupDescribe, kmsg.StreamsGroupTopologyDescriptionUpdate:
		return true
	default:
		return false
	}
}
