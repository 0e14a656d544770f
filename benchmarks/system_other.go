// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

import (
	"context"
	"errors"
	"os"
	"time"
)

// cpuTime is known on Linux only.
func cpuTime(int) (time.Duration, error) {
	return 0, errors.New("measure: Linux is needed")
}

// peakMemory is known on Linux only.
func peakMemory(*os.ProcessState) int64 { return 0 }

// compilerTime is known on Linux only.
func compilerTime(pid int) (time.Duration, error) { return cpuTime(pid) }

// stolenTime is known on Linux only.
func stolenTime() (time.Duration, error) { return cpuTime(0) }

// suspend works on Linux only.
func suspend(int) (resume func() error, err error) {
	return nil, errors.New("suspend a process: Linux is needed")
}

// bare works on Linux only.
func bare(context.Context, string, *brokerLoad) error {
	return errors.New("bare system calls: Linux is needed")
}

// dropPageCache does nothing: the benchmarks measure on Linux only.
func dropPageCache(string) error { return nil }
