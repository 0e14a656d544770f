// SPDX-License-Identifier: Apache-2.0

package server

import "github.com/prometheus/client_golang/prometheus"

// The outcomes of logins.
const (
	succeeded = iota
	failed
	dropped // too slow, or evicted from pendingLogins
	renewed
	expired
)

var outcomes = [...]string{"succeeded", "failed", "dropped", "renewed", "expired"}

// Collectors returns the metrics of a listener: none without TLS and SASL.
func (l *Listener) Collectors() (all []prometheus.Collector) {
	if l.TLS == nil && l.SASL == nil {
		return nil
	}
	for i, outcome := range outcomes {
		all = append(all, prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "millrace_broker_authentications_total", Help: "Authentications, by outcome.",
			ConstLabels: prometheus.Labels{"listener": l.Name, "outcome": outcome},
		}, func() float64 { return float64(l.logins[i].Load()) }))
	}
	if l.TLS == nil {
		return all
	}
	return append(all, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "millrace_broker_certificate_expiry_timestamp_seconds", Help: "When the current certificate expires.",
		ConstLabels: prometheus.Labels{"listener": l.Name},
	}, func() float64 { return float64(l.TLS.Expiry().Unix()) }))
}
