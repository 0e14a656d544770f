// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/mirror/internal/ledger"
)

// A meter holds the metrics of a flow as of its last commit.
type meter struct {
	restarts atomic.Int64

	mu             sync.Mutex
	active         bool
	partitions     []gauged // each commit replaces the slice; it is never modified
	records, bytes map[string]int64
	heartbeatMs    int64
}

type gauged struct {
	ledger.Key
	ledger.Position
	stable int64
}

func (m *meter) commit(states []*partitionState, records, bytes map[string]int64) {
	partitions := make([]gauged, len(states))
	for i, l := range states {
		partitions[i] = gauged{l.key, l.Position, l.stable}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.records == nil {
		m.records, m.bytes = map[string]int64{}, map[string]int64{}
	}
	m.active, m.partitions = true, partitions
	for topic := range records {
		m.records[topic] += records[topic]
		m.bytes[topic] += bytes[topic]
	}
	for _, p := range partitions {
		if p.Topic == heartbeats {
			m.heartbeatMs = max(m.heartbeatMs, p.Latest)
		}
	}
}

// deactivate records that this process has stopped copying. It keeps heartbeatMs, so the reported heartbeat age keeps
// growing.
func (m *meter) deactivate() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.active, m.partitions = false, nil
}

// standBy records that another process runs the flow. It stops reporting the heartbeat age, which is now up to that
// process.
func (m *meter) standBy() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heartbeatMs = 0
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("millrace_mirror_"+name, help, append([]string{"source", "target"}, labels...), nil)
}

var (
	activeMetric    = describe("active", "1 if this process copies the flow, 0 if it stands by or restarts.")
	restartsMetric  = describe("restarts_total", "Failures after which the flow resumed from its last commit.")
	heartbeatMetric = describe("heartbeat_age_seconds", "Age of the newest heartbeat of the source that is committed on the target.")
	recordsMetric   = describe("records_total", "Records that this process has copied and committed.", "topic")
	bytesMetric     = describe("bytes_total", "Bytes of the batches that this process has copied and committed.", "topic")
	lagMetric       = describe("lag", "Offsets from the committed position to the source's last stable offset.", "topic", "partition")
	heldMetric      = describe("held_up_partitions", "Partitions that are blocked because a cluster rejects reads or writes.", "topic")
	lostMetric      = describe("lost_offsets_total", "Offsets that the source deleted before they were copied.", "topic")
	resetsMetric    = describe("resets_total", "Partitions that were truncated or recreated.", "topic")
)

type collector []*flow

func (collector) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{activeMetric, restartsMetric, heartbeatMetric, recordsMetric, bytesMetric, lagMetric, heldMetric, lostMetric, resetsMetric} {
		out <- d
	}
}

func (flows collector) Collect(out chan<- prometheus.Metric) {
	for _, f := range flows {
		f.meter.collect(func(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(d, kind, value, append([]string{f.Source.Alias, f.Target.Alias}, labels...)...)
		})
	}
}

func (m *meter) collect(emit func(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string)) {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	m.mu.Lock()
	active, partitions, records, bytes, heartbeatMs := 0.0, m.partitions, maps.Clone(m.records), maps.Clone(m.bytes), m.heartbeatMs
	if m.active {
		active = 1
	}
	m.mu.Unlock()

	emit(activeMetric, gauge, active)
	emit(restartsMetric, counter, float64(m.restarts.Load()))
	if heartbeatMs > 0 {
		emit(heartbeatMetric, gauge, time.Since(time.UnixMilli(heartbeatMs)).Seconds())
	}
	for topic := range records {
		emit(recordsMetric, counter, float64(records[topic]), topic)
		emit(bytesMetric, counter, float64(bytes[topic]), topic)
	}
	held, lost, resets := map[string]float64{}, map[string]float64{}, map[string]float64{}
	for _, p := range partitions {
		if p.stable >= 0 {
			emit(lagMetric, gauge, float64(max(p.stable-p.Next, 0)), p.Topic, strconv.Itoa(int(p.Partition)))
		}
		if p.Problem != "" {
			held[p.Topic]++
		}
		lost[p.Topic] += float64(p.Lost)
		resets[p.Topic] += float64(p.Resets)
	}
	for topic := range lost {
		emit(heldMetric, gauge, held[topic], topic)
		emit(lostMetric, counter, lost[topic], topic)
		emit(resetsMetric, counter, resets[topic], topic)
	}
}
