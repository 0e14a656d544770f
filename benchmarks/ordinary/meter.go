// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
)

// A row has the figures of one job under one load on one side.
type row struct {
	job, load        string
	side             side
	records, results int
	// CPU time per record in µs. The broker's excludes the producer of the input.
	engine, broker float64
	compilers      float64 // the engine's JIT compilers, which are not part of its time
	// Peak resident bytes.
	enginePeak, brokerPeak int64
	p50, p99               time.Duration // latency of the results of a flow
}

func (x row) total() float64 { return x.engine + x.broker }

// figures describes the row for the log.
func (x row) figures() string {
	s := fmt.Sprintf("%s µs per record (%s + broker %s), %d MiB", rig.Figure(x.total()), rig.Figure(x.engine), rig.Figure(x.broker), x.enginePeak>>20)
	if x.p99 != 0 {
		s += fmt.Sprintf(", p50 %d ms, p99 %d ms", x.p50.Milliseconds(), x.p99.Milliseconds())
	}
	return s
}

// A meter measures an engine and its broker from start to stop.
type meter struct {
	engine  *rig.Process
	broker  int    // process id
	profile string // the name of the engine's profiles; "" for none

	before, after [2]rig.Usage // of the engine and the broker
}

func (m *meter) start() error {
	if m.profile != "" {
		if err := m.engine.Request("profile "+m.profile, "ok"); err != nil {
			return err
		}
	}
	return errors.Join(m.engine.Err(), rig.ResetPeak(m.engine.PID()), rig.ResetPeak(m.broker), m.read(&m.before))
}

func (m *meter) stop() error {
	if err := m.read(&m.after); err != nil || m.profile == "" {
		return err
	}
	return m.engine.Request("end", "ok")
}

func (m *meter) read(to *[2]rig.Usage) (err error) {
	if to[0], err = rig.Used(m.engine.PID()); err == nil {
		to[1], err = rig.Used(m.broker)
	}
	return err
}

// fill sets the CPU times and the memory of a row that has its number of records.
func (m *meter) fill(x *row) {
	x.engine = rig.PerRecord(m.after[0].CPU-m.before[0].CPU, x.records)
	x.compilers = rig.PerRecord(m.after[0].Compilers-m.before[0].Compilers, x.records)
	x.broker = rig.PerRecord(m.after[1].CPU-m.before[1].CPU, x.records)
	x.enginePeak, x.brokerPeak = m.after[0].Peak, m.after[1].Peak
}
