// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// Usage is the CPU time and memory that a process has used.
type Usage struct {
	CPU time.Duration // of all threads except the JIT compilers
	// Compilers is the CPU time of a JVM's JIT compilers. A long-running job pays it only once, so no figure counts it.
	Compilers time.Duration
	Peak, Now int64 // resident bytes
}

// Used measures a process.
func Used(pid int) (u Usage, err error) {
	if u.Compilers, err = compilerTime(pid); err != nil {
		return Usage{}, err
	}
	all, err := cpuTime(pid)
	if err != nil {
		return Usage{}, err
	}
	u.CPU = all - u.Compilers
	err = readSizes(pid, "status", map[string]*int64{"VmHWM:": &u.Peak, "VmRSS:": &u.Now})
	return u, err
}

// A Meter measures an engine and its broker, by their process ids.
type Meter struct {
	Engine, Broker int

	before [2]Usage
}

// Start begins a measurement.
func (m *Meter) Start() (err error) {
	if m.before[0], err = Used(m.Engine); err == nil {
		m.before[1], err = Used(m.Broker)
	}
	return err
}

// Stop returns the usage of both processes, with the CPU times since Start.
func (m *Meter) Stop() (engine, broker Usage, err error) {
	if engine, err = Used(m.Engine); err == nil {
		broker, err = Used(m.Broker)
	}
	return engine.since(m.before[0]), broker.since(m.before[1]), err
}

func (u Usage) since(before Usage) Usage {
	u.CPU, u.Compilers = u.CPU-before.CPU, u.Compilers-before.Compilers
	return u
}

// ResetPeak sets a process's peak resident memory to its current resident memory.
func ResetPeak(pid int) error {
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0); err != nil {
		return fmt.Errorf("reset the peak memory: %w", err)
	}
	return nil
}

// ProportionalMemory returns a process's proportional set size in bytes: a shared page is divided among the processes
// that map it.
func ProportionalMemory(pid int) (bytes int64, err error) {
	err = readSizes(pid, "smaps_rollup", map[string]*int64{"Pss:": &bytes})
	return bytes, err
}

// readSizes reads the named sizes from /proc/pid/file and stores them in bytes.
func readSizes(pid int, file string, sizes map[string]*int64) error {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err != nil {
		return fmt.Errorf("measure: %w", err)
	}
	for name, to := range sizes {
		_, rest, _ := strings.Cut(string(text), name)
		if fields := strings.Fields(rest); len(fields) > 0 {
			kib, err := strconv.ParseInt(fields[0], 10, 64)
			if err != nil {
				return fmt.Errorf("measure: %w", err)
			}
			*to = kib << 10
		}
	}
	return nil
}
