// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"context"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/group"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/broker/internal/metrics"
	"github.com/millrace/millrace/broker/internal/topics"
)

// A collector is the [prometheus.Collector] of a broker. At each scrape it reads the counters, and computes the gauges
// from the state of the broker's components.
type collector struct {
	b    *Broker
	desc descs
	all  []*prometheus.Desc
}

// descs describe the metrics. docs/reference/metrics.md documents them.
type descs struct {
	info, connections, accepted, refused, memory, memoryLimit                 *prometheus.Desc
	sessions, sessionParts, sessionsEvicted, sessionsRefused, reads, recent   *prometheus.Desc
	requests, requestBytes, responseBytes, requestSeconds                     *prometheus.Desc
	topicInBytes, topicInRecords, topicOutBytes, topicOutRecords, topicBad    *prometheus.Desc
	topics, partitions, underReplicated, offline, topicPartitions, topicBytes *prometheus.Desc
	logBytes, logStart, logEnd, highWatermark                                 *prometheus.Desc
	groups, groupLag, flushSeconds, flushFailures, underMinISR                *prometheus.Desc
	transactions, lastStable                                                  *prometheus.Desc
}

// coordinatorTimeout is how long a scrape waits for a coordinator.
const coordinatorTimeout = time.Second

func newCollector(b *Broker) *collector {
	c := &collector{b: b}
	d := func(name, help string, labels ...string) *prometheus.Desc {
		desc := prometheus.NewDesc("millrace_broker_"+name, help, labels, nil)
		c.all = append(c.all, desc)
		return desc
	}
	c.desc = descs{
		info:        d("info", "Always 1; the labels identify the broker.", "cluster_id", "node_id"),
		connections: d("connections", "Connections that are open."),
		accepted:    d("connections_accepted_total", "Connections that were accepted."),
		refused:     d("connections_refused_total", "Connections that were closed immediately because of a connection limit."),
		memory:      d("request_memory_bytes", "The maximum bytes of all requests that are being read or handled."),
		memoryLimit: d("request_memory_limit_bytes", "Upper limit of request_memory_bytes."),

		sessions:        d("fetch_sessions", "Cached fetch sessions."),
		sessionParts:    d("fetch_session_partitions", "Partitions in all fetch sessions."),
		sessionsEvicted: d("fetch_sessions_evicted_total", "Fetch sessions that were evicted for a new session."),
		sessionsRefused: d("fetch_sessions_refused_total", "Fetches that asked for a session while the session cache was full."),
		reads:           d("fetch_partition_reads_total", "Partitions that fetches have read, with or without records. Sessions skip idle ones."),
		recent:          d("fetch_recent_bytes_total", "Bytes served from the cache of recent small batches, without reading a file."),

		requests:       d("requests_total", "Requests that were handled.", "api"),
		requestBytes:   d("request_bytes_total", "Bytes of requests, including framing.", "api"),
		responseBytes:  d("response_bytes_total", "Bytes of responses, including framing.", "api"),
		requestSeconds: d("request_seconds", "Time of requests by stage: queue, handle, wait, write, total.", "api", "stage"),

		topicInBytes:    d("topic_in_bytes_total", "Bytes of batches appended.", "topic"),
		topicInRecords:  d("topic_in_records_total", "Records appended.", "topic"),
		topicOutBytes:   d("topic_out_bytes_total", "Bytes of batches sent to consumers.", "topic"),
		topicOutRecords: d("topic_out_records_total", "Records of the batches sent to consumers.", "topic"),
		topicBad:        d("topic_refused_batches_total", "Produced batches that were rejected with an error.", "topic"),

		topics:          d("topics", "Topics, internal ones included."),
		partitions:      d("partitions", "Partitions of all topics."),
		underReplicated: d("under_replicated_partitions", "Partitions that this broker leads with fewer in-sync replicas than replicas."),
		underMinISR:     d("under_min_isr_partitions", "Partitions that this broker leads with fewer in-sync replicas than acks=all needs."),
		offline:         d("offline_partitions", "Partitions without a leader, or whose local replica accepts no appends because its disk has failed."),
		topicPartitions: d("topic_partitions", "Partitions of a topic.", "topic"),
		topicBytes:      d("topic_log_bytes", "Bytes of the logs of a topic.", "topic"),
		logBytes:        d("log_bytes", "Bytes of a partition's log.", "topic", "partition"),
		logStart:        d("log_start_offset", "First offset that can be read.", "topic", "partition"),
		logEnd:          d("log_end_offset", "Offset that the next record gets.", "topic", "partition"),
		highWatermark:   d("high_watermark", "Offset below which all records are acknowledged.", "topic", "partition"),

		lastStable: d("last_stable_offset", "Offset at which the first open transaction begins, else the high watermark.", "topic", "partition"),

		transactions:  d("transactions", "Transactional ids by the state of their last transaction.", "state"),
		groups:        d("groups", "Groups by type and state.", "type", "state"),
		groupLag:      d("group_lag", "Records between the committed offsets of a group and the high watermark.", "group", "topic"),
		flushSeconds:  d("flush_seconds", "Duration of log fsyncs."),
		flushFailures: d("flush_failures_total", "Log fsyncs that failed."),
	}
	return c
}

// Describe implements [prometheus.Collector].
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range c.all {
		ch <- d
	}
	for _, m := range c.b.metrics.collectors {
		m.Describe(ch)
	}
}

// Collect implements [prometheus.Collector]. It is safe for concurrent use.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.node(ch)
	c.requests(ch)
	c.traffic(ch)
	c.logs(ch)
	c.groups(ch)
	c.transactions(ch)
	for _, m := range c.b.metrics.collectors {
		m.Collect(ch)
	}
}

func gauge[N int | int64](ch chan<- prometheus.Metric, d *prometheus.Desc, v N, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), labels...)
}

func counter(ch chan<- prometheus.Metric, d *prometheus.Desc, v uint64, labels ...string) {
	ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}

func (c *collector) node(ch chan<- prometheus.Metric) {
	b, m := c.b, c.b.metrics
	gauge(ch, c.desc.info, 1, b.topics.ClusterID, strconv.Itoa(int(b.cfg.NodeID)))
	gauge(ch, c.desc.connections, b.server.Connections())
	counter(ch, c.desc.accepted, m.accepted.Load())
	counter(ch, c.desc.refused, m.rejected.Load())
	fetches := b.handler.FetchStats()
	gauge(ch, c.desc.sessions, fetches.Sessions)
	gauge(ch, c.desc.sessionParts, fetches.SessionPartitions)
	counter(ch, c.desc.sessionsEvicted, fetches.Evicted)
	counter(ch, c.desc.sessionsRefused, fetches.Rejected)
	counter(ch, c.desc.reads, fetches.PartitionReads)
	counter(ch, c.desc.recent, b.topics.Recent.Served())
	gauge(ch, c.desc.memory, b.server.RequestMemory())
	gauge(ch, c.desc.memoryLimit, b.cfg.RequestMemory)
	ch <- m.flushes.Metric(c.desc.flushSeconds)
	counter(ch, c.desc.flushFailures, m.flushFailures.Load())
}

// requests sends the metrics of each request type that the broker has received at least once.
func (c *collector) requests(ch chan<- prometheus.Metric) {
	for key, r := range c.b.handler.RequestMetrics() {
		if r.Count.Load() == 0 {
			continue
		}
		api := key.Name()
		counter(ch, c.desc.requests, r.Count.Load(), api)
		counter(ch, c.desc.requestBytes, r.InBytes.Load(), api)
		counter(ch, c.desc.responseBytes, r.OutBytes.Load(), api)
		for _, s := range metrics.Stages() {
			ch <- r.Took(s).Metric(c.desc.requestSeconds, api, s.String())
		}
	}
}

func (c *collector) traffic(ch chan<- prometheus.Metric) {
	for _, t := range c.b.metrics.topics.All() {
		counter(ch, c.desc.topicInBytes, t.InBytes.Load(), t.Name())
		counter(ch, c.desc.topicInRecords, t.InRecords.Load(), t.Name())
		counter(ch, c.desc.topicOutBytes, t.OutBytes.Load(), t.Name())
		counter(ch, c.desc.topicOutRecords, t.OutRecords.Load(), t.Name())
		counter(ch, c.desc.topicBad, t.Refused.Load(), t.Name())
	}
}

// logs sends the gauges of topics and partitions. The number of topics with their own series is limited, and the
// remaining topics are summed under one label.
func (c *collector) logs(ch chan<- prometheus.Metric) {
	type sum struct{ partitions, bytes int64 }
	var all, rest sum
	offline, underReplicated, underMinISR, hasRest := 0, 0, 0, false
	topics := c.b.topics.All()
	detailed := c.b.topics.PartitionCount() <= c.b.metrics.maxPartitions
	for _, t := range topics {
		var of sum
		for _, p := range t.Partitions() {
			of.partitions++
			offline += oneIf(p.Failure() != nil || p.Leader == meta.NoLeader)
			if state := p.State(); p.Leads() {
				underReplicated, underMinISR = underReplicated+oneIf(state.UnderReplicated()), underMinISR+oneIf(state.UnderMinISR())
			}
			if p.Log == nil {
				continue
			}
			size := p.Log.Size()
			of.bytes += size
			if detailed {
				c.partition(ch, p, size)
			}
		}
		all.partitions, all.bytes = all.partitions+of.partitions, all.bytes+of.bytes
		if t.Metrics.Name() == metrics.Rest {
			rest.partitions, rest.bytes, hasRest = rest.partitions+of.partitions, rest.bytes+of.bytes, true
			continue
		}
		gauge(ch, c.desc.topicPartitions, of.partitions, t.Name)
		gauge(ch, c.desc.topicBytes, of.bytes, t.Name)
	}
	if hasRest {
		gauge(ch, c.desc.topicPartitions, rest.partitions, metrics.Rest)
		gauge(ch, c.desc.topicBytes, rest.bytes, metrics.Rest)
	}
	gauge(ch, c.desc.topics, len(topics))
	gauge(ch, c.desc.partitions, all.partitions)
	gauge(ch, c.desc.underReplicated, underReplicated)
	gauge(ch, c.desc.underMinISR, underMinISR)
	gauge(ch, c.desc.offline, offline)
}

func (c *collector) partition(ch chan<- prometheus.Metric, p *topics.Partition, size int64) {
	index := strconv.Itoa(int(p.Index))
	gauge(ch, c.desc.logBytes, size, p.Topic.Name, index)
	gauge(ch, c.desc.logStart, p.Log.LogStartOffset(), p.Topic.Name, index)
	gauge(ch, c.desc.logEnd, p.Log.LogEndOffset(), p.Topic.Name, index)
	gauge(ch, c.desc.highWatermark, p.HighWatermark(), p.Topic.Name, index)
	gauge(ch, c.desc.lastStable, p.Stable(), p.Topic.Name, index)
}

// transactions counts transactional ids by state. It finds none while the coordinator is loading.
func (c *collector) transactions(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), coordinatorTimeout)
	defer cancel()
	n := make(map[string]int)
	for _, t := range c.b.txns.List(ctx, kmsg.NewPtrListTransactionsRequest()).TransactionStates {
		n[t.TransactionState]++
	}
	for state, v := range n {
		gauge(ch, c.desc.transactions, v, state)
	}
}

// groups counts the groups that ListGroups returns, and sends their lags. Groups that the coordinator has not loaded
// yet are missing.
func (c *collector) groups(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), coordinatorTimeout)
	defer cancel()
	req := kmsg.NewPtrListGroupsRequest()
	req.Version = 5
	type kind struct{ typ, state string }
	n := make(map[kind]int)
	groups := c.b.groups.ListGroups(ctx, group.Client{ID: "metrics"}, req).Groups
	for _, g := range groups {
		n[kind{strings.ToLower(g.GroupType), g.GroupState}]++
	}
	for k, v := range n {
		gauge(ch, c.desc.groups, v, k.typ, k.state)
	}
	c.lags(ctx, ch, groups)
}
