// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package rig

import (
	"errors"
	"os"
	"time"
)

// cpuTime is known on Linux only.
func cpuTime(int) (time.Duration, error) {
	return 0, errors.New("measure: Linux is needed")
}

// PeakMemory is known on Linux only.
func PeakMemory(*os.ProcessState) int64 { return 0 }

// compilerTime is known on Linux only.
func compilerTime(pid int) (time.Duration, error) { return cpuTime(pid) }

// Suspend works on Linux only.
func Suspend(int) (resume func() error, err error) {
	return nil, errors.New("suspend a process: Linux is needed")
}

// DropPageCache does nothing: the benchmarks measure on Linux only.
func DropPageCache(string) error { return nil }
