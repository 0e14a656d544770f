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
	bytes   int // approximate memory use
	dropped int // values beyond the limits
}

// Limits of a report, in bytes.
const (
	maxSeriesText  = 2 << 10
	maxReportBytes = 4 << 20
	seriesOverhead = 128
)

func newReport() report { return report{values: make(map[series]float64)} }

// reserve adds one series to the report's size, and reports whether the series is within the limits. Its argument is
// the length in bytes of the series' name and attributes.
func (r *report) reserve(text int) bool {
	if text > maxSeriesText || r.bytes+text+seriesOverhead > maxReportBytes {
		r.dropped++
		return false
	}
	r.bytes += text + seriesOverhead
	return true
}

// inherit adds the counters of an earlier report that r lacks, because franz-go omits counters that have not grown.
func (r *report) inherit(earlier report) {
	for s, v := range earlier.values {
		if _, has := r.values[s]; s.counter && !has && r.reserve(len(s.name)+len(s.attributes)) {
			r.values[s] = v
		}
	}
}
