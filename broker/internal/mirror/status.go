// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"cmp"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
)

// Status returns the partitions of a mirror topic that this broker leads.
func (m *Manager) Status(t *topics.Topic) []mirrors.Partition {
	led, state := []mirrors.Partition{}, t.Config().Mirror
	for _, p := range t.Partitions() {
		if p.Leads() {
			led = append(led, m.statusOf(p, state))
		}
	}
	return led
}

func (m *Manager) statusOf(p *topics.Partition, state mirrors.State) mirrors.Partition {
	m.mu.Lock()
	c := m.cursorLocked(p)
	s, aborted, pollErr := c.status, c.aborted, cmp.Or(m.topicErrs[p.Topic.Name], m.pollErr)
	m.mu.Unlock()
	s.Index, s.End = p.Index, p.HighWatermark()
	switch {
	case !state.Copies():
		s.DoneWith, s.Problem = "", ""
	case m.source == nil:
		s.Problem = "the broker was started without a source"
	default:
		s.Problem = cmp.Or(s.Problem, pollErr)
	}
	if aborted {
		s.DoneWith = mirrors.Promoting
	}
	if s.DoneWith != "" && s.End < p.Log.LogEndOffset() {
		s.DoneWith, s.Problem = "", fmt.Sprintf("partition %d waits for its replicas", p.Index)
	}
	if !p.KnowsHighWatermark() {
		s.DoneWith, s.End, s.SourceEnd = "", -1, -1
	}
	return s
}

// maxSeries is the number of topics with metrics of their own. The others share topic="*".
const maxSeries = 1000

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("millrace_broker_mirror_"+name, help, labels, nil)
}

var (
	lagDesc     = describe("lag_records", "Lag behind the source, in offsets, of the partitions that this broker leads, as of their last contact.", "topic")
	contactDesc = describe("last_contact_timestamp_seconds", "The oldest last contact with the source of the partitions led by this broker; 0: none yet.", "topic")
	topicsDesc  = describe("topics", "Mirror topics of the cluster.", "state")
	bytesDesc   = describe("in_bytes_total", "Bytes of batches copied from the source.")
	missedDesc  = describe("missed_records_total", "Offsets that the source has deleted before they were copied.")
)

// Describe implements [prometheus.Collector].
func (m *Manager) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{lagDesc, contactDesc, topicsDesc, bytesDesc, missedDesc} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector]. A broker that does not mirror has none of the metrics.
func (m *Manager) Collect(ch chan<- prometheus.Metric) {
	all := m.topicsIn(anyState)
	if m.source == nil && len(all) == 0 {
		return
	}
	counts := map[mirrors.State]int{mirrors.Following: 0, mirrors.Stopped: 0, mirrors.Draining: 0, mirrors.Promoting: 0}
	series := make(map[string][]mirrors.Partition)
	for i, t := range all {
		counts[t.Config().Mirror]++
		label := t.Name
		if i >= maxSeries {
			label = "*"
		}
		if led := m.Status(t); len(led) > 0 {
			series[label] = append(series[label], led...)
		}
	}
	for label, partitions := range series {
		led := mirrors.Topic{Partitions: partitions}
		if lag := led.Lag(); lag >= 0 {
			ch <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, float64(lag), label)
		}
		ch <- prometheus.MustNewConstMetric(contactDesc, prometheus.GaugeValue, float64(max(0, led.Contact().Unix())), label)
	}
	for state, n := range counts {
		ch <- prometheus.MustNewConstMetric(topicsDesc, prometheus.GaugeValue, float64(n), string(state))
	}
	ch <- prometheus.MustNewConstMetric(bytesDesc, prometheus.CounterValue, float64(m.copied.Load()))
	ch <- prometheus.MustNewConstMetric(missedDesc, prometheus.CounterValue, float64(m.missed.Load()))
}
