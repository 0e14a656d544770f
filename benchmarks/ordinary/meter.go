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
	side             rig.Side
	records, results int
	// CPU time per record in µs. The broker's excludes the producer of the input.
	engine, broker float64
	producer       float64 // the broker's time for the producer of a flow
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
		s += fmt.Sprintf(", producer %s µs, p50 %d ms, p99 %d ms", rig.Figure(x.producer), x.p50.Milliseconds(), x.p99.Milliseconds())
	}
	return s
}

// A meter measures an engine and its broker from start to stop, and has the engine write profiles meanwhile.
type meter struct {
	rig.Meter
	program *rig.Process
	profile string // the name of the profiles; "" for none
}

func (m *meter) start() error {
	if m.profile != "" {
		if err := m.program.Request("profile "+m.profile, "ok"); err != nil {
			return err
		}
	}
	return errors.Join(m.program.Err(), rig.ResetPeak(m.Engine), rig.ResetPeak(m.Broker), m.Start())
}

// stop sets the CPU times and the memory of a row that has its number of records.
func (m *meter) stop(x *row) error {
	engine, broker, err := m.Stop()
	x.engine, x.compilers = rig.PerRecord(engine.CPU, x.records), rig.PerRecord(engine.Compilers, x.records)
	x.broker, x.enginePeak, x.brokerPeak = rig.PerRecord(broker.CPU, x.records), engine.Peak, broker.Peak
	if err != nil || m.profile == "" {
		return errors.Join(m.program.Err(), err)
	}
	return m.program.Request("end", "ok")
}
