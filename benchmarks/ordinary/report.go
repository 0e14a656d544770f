// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// A Report holds the rows whose results were all correct.
type Report struct {
	jobs []job
	rows []row
}

func (r *Report) orNil() *Report {
	if len(r.rows) == 0 {
		return nil
	}
	return r
}

// loads has the loads in the order of the report.
var loads = []string{loadBacklog, loadDense, flows[0].load, flows[1].load}

// behind is the latency that shows that an engine did not keep up with a flow. Its CPU time is then too low.
const behind = 5 * time.Second

const method = `Every side is exactly-once, on topics with 4 partitions. Every result was compared with a naive computation.

- Millrace and the bundled broker have their default settings.
- Flink SQL ` + rig.FlinkVersion + ` has its state on the heap, a parallelism of 2, and a checkpoint each second.
- Kafka Streams ` + kafkanode.Version + ` has exactly_once_v2, and window stores without a cache that keep a minute. On a
  backlog, it has a grace period of 12 s instead of 2 s, because it would drop records as late.
- The loop by hand shows the least that a flow can cost. It fetches once a second, commits a transaction only if there
  are results, and has no repartition topic.

CPU time is in µs per input record. It excludes the JIT compilers, and the broker's work for the producer of the input.
A ratio is the side's total CPU time divided by the peer's. Latency is from sending the input that makes a result due
to reading the result with read_committed.

The targets for Millrace, where the peer was measured:

- A flow: at most 1/2 of Flink's CPU time on Apache Kafka, and 1/3 on the bundled broker. If the loop by hand on the same
  broker costs more than that, at most 1.3 times the loop's CPU time. Latency: p50 and p99 at most Flink's.
- A backlog: at most 1/5 of Flink's CPU time, and 1/10 of Kafka Streams'.
- Memory: the engine's peak is at most 1/4 of Flink's.
`

// Markdown returns the method and a table for each job.
func (r *Report) Markdown() string {
	var b strings.Builder
	b.WriteString(method)
	for _, j := range r.jobs {
		fmt.Fprintf(&b, "\n## %s (`%s`)\n\n", j.title, j.name)
		b.WriteString("| Load | Side | CPU time | Engine | Broker | JIT, not counted | Producer, not counted | Ratio to Flink " +
			"| Ratio to Kafka Streams | Engine MiB | Broker MiB | p50 ms | p99 ms | Targets |\n|---|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|---|\n")
		for _, load := range loads {
			for _, x := range r.of(j, load) {
				r.writeRow(&b, x)
			}
		}
	}
	r.writeOverlap(&b)
	return b.String()
}

// of returns the rows of a job under a load.
func (r *Report) of(j job, load string) (rows []row) {
	for _, x := range r.rows {
		if x.job == j.name && x.load == load {
			rows = append(rows, x)
		}
	}
	return rows
}

func (r *Report) writeRow(b *strings.Builder, x row) {
	load, producer, p50, p99 := x.load, rig.Figure(x.producer), fmt.Sprint(x.p50.Milliseconds()), fmt.Sprint(x.p99.Milliseconds())
	if load == loadBacklog || load == loadDense {
		load, producer, p50, p99 = fmt.Sprintf("%s of %d", load, x.records), "", "", ""
	}
	var notes []string
	if x.p99 > behind {
		notes = append(notes, "**fell behind the input**")
	}
	if x.broker < 0 {
		notes = append(notes, "**the broker's figure is within the noise of the producer's**")
	}
	for _, v := range r.verdicts(x) {
		notes = append(notes, v.String())
	}
	fmt.Fprintf(b, "| %s | %s | **%s** | %s | %s | %s | %s | %s | %s | %d | %d | %s | %s | %s |\n", load, x.side,
		rig.Figure(x.total()), rig.Figure(x.engine), rig.Figure(x.broker), rig.Figure(x.compilers), producer,
		r.ratio(x, rig.Flink), r.ratio(x, rig.Streams), x.enginePeak>>20, x.brokerPeak>>20, p50, p99, strings.Join(notes, "; "))
}

func (v verdict) String() string { return v.target + ": " + rig.Verdict(v.met) }

// ratio returns the CPU time of x divided by a peer's, or "" if the peer was not measured or is x itself.
func (r *Report) ratio(x row, peer string) string {
	y, ok := r.find(x, peer, rig.Kafka)
	if !ok || x.side.Engine == peer {
		return ""
	}
	return fmt.Sprintf("%.2f", x.total()/y.total())
}

// writeOverlap compares the cost of a record in hopping and in tumbling windows.
func (r *Report) writeOverlap(b *strings.Builder) {
	heading := `
## Overlapping windows

The two backlogs of a job have about the same number of results, so their difference is the cost of the added records.
The rest is the cost of the results.

| Side | µs per record: hopping | Tumbling | µs per result: hopping | Tumbling | Target |
|---|--:|--:|--:|--:|---|
`
	for _, x := range r.of(job{name: jobHopping}, loadDense) {
		hopRecord, hopResult, hasHopping := r.split(jobHopping, x.side)
		record, result, hasTumbling := r.split(jobTumbling, x.side)
		if hasHopping && hasTumbling {
			fmt.Fprintf(b, "%s| %s | %s | %s | %s | %s | %s |\n", heading, x.side, rig.Figure(hopRecord), rig.Figure(record),
				rig.Figure(hopResult), rig.Figure(result), verdict{"a record costs at most twice as much", hopRecord <= 2*record})
			heading = ""
		}
	}
}

// Chart draws the engines' CPU time for the four ordinary jobs, with a row for each job and a column for each load.
func (r *Report) Chart() string {
	var rows [][]rig.Panel
	for _, j := range r.jobs {
		var panels []rig.Panel
		for _, load := range loads {
			p := rig.Panel{Title: j.title + ", " + load}
			for _, x := range r.of(j, load) {
				bar := rig.Bar{Label: x.side.String(), Engine: x.engine, Broker: max(0, x.broker)}
				if ratio := r.ratio(x, rig.Flink); ratio != "" {
					bar.Note = "(" + ratio + " × Flink)"
				}
				if x.side.Engine != rig.ByHand {
					p.Bars = append(p.Bars, bar)
				}
			}
			if j.flows && len(p.Bars) > 0 {
				panels = append(panels, p)
			}
		}
		if len(panels) > 0 {
			rows = append(rows, panels)
		}
	}
	return rig.Chart(rows)
}
