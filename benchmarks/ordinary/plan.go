// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"cmp"
	"math"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A job is a stream-processing program that the sides implement, and its input.
type job struct {
	name      string // on the command line, and in the sides' programs
	title     string
	customers int
	naive     naive
	// warmUp, if set, is the warm-up of every side. Otherwise it depends on the side.
	warmUp backlog
	// backlogs are measured in this order.
	backlogs []backlog
	flows    bool     // the steady flows are measured too
	without  []string // the engines that do not run it
}

// A backlog is input that an engine gets all at once.
type backlog struct {
	load    string
	seconds int // of event time
	rate    int // records per second of event time
}

// The loads' names.
const (
	loadBacklog = "backlog"
	loadDense   = "dense backlog" // ten times the records of loadBacklog, with the same number of results
)

// A flow is input that is produced at a steady rate.
type flow struct {
	name, load string
	rate       int // records per second
}

var flows = []flow{{"20000", "20,000 records/s", 20_000}, {"1000", "1,000 records/s", 1_000}}

// The two jobs whose comparison shows what overlapping windows add to the cost of a record.
const (
	jobHopping  = "hopping-1s"
	jobTumbling = "tumbling-1s"
)

// catalog returns all jobs.
func catalog() []job {
	ordinary := func(name, title string, n naive) job {
		return job{name: name, title: title, naive: n, customers: 10_000, flows: true, backlogs: []backlog{{loadBacklog, 50, 20_000}}}
	}
	hour := backlog{seconds: 3600, rate: 100} // fills the windows
	bySecond := func(name, title string, size int64) job {
		return job{
			name: name, title: title, naive: windows(size, 1000), customers: 100, warmUp: hour,
			backlogs: []backlog{{loadBacklog, 200, 500}, {loadDense, 200, 5000}}, without: []string{rig.Flink, rig.Streams, rig.ByHand},
		}
	}
	return []job{
		ordinary("windows", "Tumbling windows", windows(10_000, 10_000)),
		ordinary("join", "Join with a table", join),
		ordinary("pattern", "Pattern", pattern),
		ordinary("sessions", "Sessions", sessions),
		{
			name: "hopping-10s", title: "Windows of an hour by 10 s", naive: windows(3_600_000, 10_000), customers: 100, warmUp: hour,
			backlogs: []backlog{{loadBacklog, 2000, 100}}, without: []string{rig.Streams, rig.ByHand},
		},
		bySecond(jobHopping, "Windows of an hour by 1 s", 3_600_000),
		bySecond(jobTumbling, "Tumbling windows of 1 s", 1000),
	}
}

// All event times and their differences are in milliseconds.
const (
	// defaultGrace is Millrace's default grace period. The other sides are configured with it.
	defaultGrace = 2000
	// longGrace is the grace period of Kafka Streams on a backlog. Kafka Streams does not restore the order of event
	// time after a repartition topic, so with defaultGrace it drops records as late.
	longGrace = defaultGrace + period
	// period is the length of the longest tumbling windows. Phases are aligned to it, so that each measurement
	// includes a whole number of such windows.
	period = 10_000
	// margin is how long before the end of the input a result must be due to be required. The engines differ by a
	// millisecond in when they close a window.
	margin = 10
	// settling is the unmeasured start of a flow, in which the results of the previous phase are emitted.
	settling = 4000
)

// A phase is a part of a run's input: records that are evenly spaced in event time.
type phase struct {
	load     string // "" for a warm-up, which is not measured
	from, to int64  // event time
	records  int
	rate     int   // records per second of a flow; 0 for a backlog
	settle   int64 // the length of a flow's unmeasured start
}

func (p phase) name() string { return cmp.Or(p.load, "warm-up") }

// A run is one application that a side's program executes from empty topics. It takes its phases one after the other.
type run struct {
	grace  int64
	phases []phase
}

// next returns the first time after the last phase that is offset after a multiple of period. The first phase follows
// start.
func (r *run) next(start, offset int64) int64 {
	if n := len(r.phases); n > 0 {
		start = r.phases[n-1].to
	}
	return (start-offset+period-1)/period*period + offset
}

// addBacklog adds a backlog that ends just after a window is due, so that the last result shows that the engine has
// processed all of it. scale shortens the backlog down to two periods, and then thins it out.
func (r *run) addBacklog(start int64, b backlog, scale float64) {
	from := r.next(start, defaultGrace+5*margin)
	periods := max(2, math.Round(float64(b.seconds)*1000*scale/period))
	records := max(1000, int(float64(b.seconds*b.rate)*scale))
	r.phases = append(r.phases, phase{load: b.load, from: from, to: from + int64(periods)*period, records: records})
}

// addFlow adds a flow that settles and is then measured for a period, or for several if scale is above 1.
func (r *run) addFlow(start int64, f flow, scale float64) {
	from := r.next(start, 0)
	length := settling + int64(max(1, math.Round(scale)))*period
	r.phases = append(r.phases, phase{load: f.load, from: from, to: from + length, records: int(length) * f.rate / 1000, rate: f.rate, settle: settling})
}

// A selection is what to measure of a job.
type selection struct {
	backlog bool
	flows   []flow
	scale   float64
}

// plan returns the runs of a job on an engine, none if there is nothing to measure. Event time begins at start.
//
// The backlog comes last: a JVM has then had the most time to compile, and the memory that a Go program takes for a
// backlog does not count for its flows.
func plan(j job, engine string, s selection, start time.Time) []run {
	at := start.UnixMilli()
	first := run{grace: defaultGrace}
	switch {
	case j.warmUp != backlog{}:
		first.addBacklog(at, j.warmUp, min(1, s.scale))
	case engine == rig.Flink || engine == rig.Streams:
		first.addBacklog(at, backlog{seconds: 20, rate: 20_000}, max(0.2, s.scale))
	default: // only shows that the program has started
		first.addBacklog(at, backlog{seconds: 20, rate: 1000}, 1)
	}
	var second run
	live := &first
	if engine == rig.Streams {
		s.scale = max(0.1, s.scale) // in a thinner backlog, one fetch spans more event time than longGrace
		first.grace, second.grace, live = longGrace, defaultGrace, &second
		second.phases = []phase{{from: at, to: at + settling, records: settling, rate: 1000, settle: settling / 2}} // a backlog would be out of order
	}
	if j.flows {
		for _, f := range s.flows {
			live.addFlow(at, f, s.scale)
		}
	}
	if s.backlog && engine != rig.ByHand {
		for _, b := range j.backlogs {
			first.addBacklog(at, b, s.scale)
		}
	}
	switch {
	case len(second.phases) > 1:
		return []run{first, second}
	case len(first.phases) > 1:
		return []run{first}
	default:
		return nil
	}
}
