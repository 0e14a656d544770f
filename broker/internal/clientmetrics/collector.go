// SPDX-License-Identifier: Apache-2.0

package clientmetrics

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// descs describes the receiver's metrics. Client-chosen names appear only as label values, so a client can neither
// break a scrape nor impersonate the broker's metrics.
type descs struct{ gauge, counter, clients, dropped *prometheus.Desc }

func newDescs() descs {
	const prefix = "millrace_broker_client_"
	labels := []string{"name", "attributes", "principal", "client_id", "client_instance_id"}
	return descs{
		gauge:   prometheus.NewDesc(prefix+"metric", "The last value of a gauge that a client has pushed.", labels, nil),
		counter: prometheus.NewDesc(prefix+"metric_total", "The last value of a counter that a client has pushed.", labels, nil),
		clients: prometheus.NewDesc(prefix+"instances", "Clients that have recently pushed metrics, or asked which metrics to push.", nil, nil),
		dropped: prometheus.NewDesc(prefix+"values_dropped_total", "Pushed values that were dropped at a limit.", nil, nil),
	}
}

// label turns a text from a client into a label value: valid UTF-8 of limited length.
func label(s string) string { return validText(fmt.Sprintf("%.256s", s)) }

// Describe implements [prometheus.Collector].
func (r *Receiver) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{r.gauge, r.counter, r.clients, r.dropped} {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (r *Receiver) Collect(ch chan<- prometheus.Metric) {
	r.mu.Lock()
	live := r.instances.live(time.Now())
	dropped := r.instances.dropped
	r.mu.Unlock()
	ch <- prometheus.MustNewConstMetric(r.clients, prometheus.GaugeValue, float64(len(live)))
	ch <- prometheus.MustNewConstMetric(r.dropped, prometheus.CounterValue, float64(dropped))
	for _, in := range live {
		for s, v := range in.report.values {
			desc, kind := r.gauge, prometheus.GaugeValue
			if s.counter {
				desc, kind = r.counter, prometheus.CounterValue
			}
			ch <- prometheus.MustNewConstMetric(desc, kind, v, s.name, s.attributes, in.principal, in.clientID, in.id)
		}
	}
}
