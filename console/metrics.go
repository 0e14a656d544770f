// SPDX-License-Identifier: Apache-2.0

package console

import (
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// requests holds the HTTP request metrics, by route.
type requests struct {
	answered *prometheus.CounterVec
	seconds  *prometheus.HistogramVec
	open     prometheus.Gauge
}

func newRequests() *requests {
	return &requests{
		prometheus.NewCounterVec(prometheus.CounterOpts{Name: "millrace_http_requests_total", Help: "Completed requests, by route and status."}, []string{"route", "status"}),
		prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "millrace_http_request_seconds", Help: "Request duration, excluding streaming responses.", Buckets: prometheus.ExponentialBuckets(0.0005, 4, 9)}, []string{"route"}),
		prometheus.NewGauge(prometheus.GaugeOpts{Name: "millrace_http_requests_open", Help: "Requests in flight."}),
	}
}

func (q *requests) count(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q.open.Inc()
		defer q.open.Dec()
		began, seen := time.Now(), &statusWriter{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(seen, r)
		q.answered.WithLabelValues(r.Pattern, strconv.Itoa(seen.status)).Inc()
		if w.Header().Get("Content-Type") != "text/event-stream" {
			q.seconds.WithLabelValues(r.Pattern).Observe(time.Since(began).Seconds())
		}
	})
}

// A statusWriter records the status code of a response.
type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = status
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap lets an [http.ResponseController] find the writer.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Collector returns the Console's request metrics, for a Prometheus registry.
func (c *Console) Collector() prometheus.Collector { return c.requests }

// Describe implements [prometheus.Collector].
func (q *requests) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(q, to) }

// Collect implements [prometheus.Collector].
func (q *requests) Collect(to chan<- prometheus.Metric) {
	q.answered.Collect(to)
	q.seconds.Collect(to)
	q.open.Collect(to)
}
