// SPDX-License-Identifier: Apache-2.0

package clientmetrics

// A series is one metric of a client with one set of attributes.
type series struct {
	name       string
	attributes string // "key=value,key=value"
	counter    bool
}

// A report has the values of one client.
type report struct {
	values  map[series]float64
	bytes   int // that it takes in memory, roughly
	dropped int // values beyond the limits
}

// Limits of a report, in bytes.
const (
	maxSeriesText  = 2 << 10
	maxReportBytes = 4 << 20
	seriesOverhead = 128
)

func newReport() report { return report{values: make(map[series]float64)} }

// reserve takes the room for a series with so many bytes of text, and reports whether there was any.
func (r *report) reserve(text int) bool {
	if text > maxSeriesText || r.bytes+text+seriesOverhead > maxReportBytes {
		r.dropped++
		return false
	}
	r.bytes += text + seriesOverhead
	return true
}

// inherit adds the counters of an earlier report that r lacks: franz-go leaves out those that have not grown.
func (r *report) inherit(earlier report) {
	for s, v := range earlier.values {
		if _, has := r.values[s]; s.counter && !has && r.reserve(len(s.name)+len(s.attributes)) {
			r.values[s] = v
		}
	}
}
