// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"fmt"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A verdict states whether a row meets a target.
type verdict struct {
	target string
	met    bool
}

// verdicts judges a row of Millrace by each target whose peer was measured.
func (r *Report) verdicts(x row) (all []verdict) {
	if !x.side.IsMillrace() {
		return nil
	}
	cpu := func(name string, limit float64) {
		all = append(all, verdict{fmt.Sprintf("%s (%s µs)", name, rig.Figure(limit)), x.total() <= limit})
	}
	f, measured := r.find(x, rig.Flink, rig.Kafka)
	switch {
	case !measured:
	case x.load == loadBacklog:
		cpu("1/5 of Flink", f.total()/5)
	default:
		divisor := 3
		if x.side.Broker == rig.Kafka {
			divisor = 2
		}
		limit := f.total() / float64(divisor)
		if floor, ok := r.find(x, rig.ByHand, x.side.Broker); ok && floor.total() > limit {
			cpu("1.3 × the loop by hand", 1.3*floor.total())
		} else {
			cpu(fmt.Sprintf("1/%d of Flink", divisor), limit)
		}
		all = append(all, verdict{"latency", x.p50 <= f.p50 && x.p99 <= f.p99})
	}
	if s, ok := r.find(x, rig.Streams, rig.Kafka); ok && x.load == loadBacklog {
		cpu("1/10 of Kafka Streams", s.total()/10)
	}
	if measured {
		all = append(all, verdict{"memory", x.enginePeak <= f.enginePeak/4})
	}
	return all
}

// find returns the row with the job and load of x on another side.
func (r *Report) find(x row, engine, broker string) (row, bool) {
	for _, y := range r.rows {
		if y.job == x.job && y.load == x.load && y.side.Engine == engine && y.side.Broker == broker {
			return y, true
		}
	}
	return row{}, false
}

// split separates the CPU time of a record from that of a result, both in µs. It needs both backlogs of the job, which
// differ in their records but have about the same number of results.
func (r *Report) split(job string, s rig.Side) (perRecord, perResult float64, ok bool) {
	thin, hasThin := r.find(row{job: job, load: loadBacklog}, s.Engine, s.Broker)
	dense, hasDense := r.find(row{job: job, load: loadDense}, s.Engine, s.Broker)
	if !hasThin || !hasDense || dense.records == thin.records {
		return 0, 0, false
	}
	thinTime, denseTime := thin.total()*float64(thin.records), dense.total()*float64(dense.records)
	perRecord = (denseTime - thinTime) / float64(dense.records-thin.records)
	return perRecord, (thinTime - perRecord*float64(thin.records)) / float64(thin.results), true
}
