// SPDX-License-Identifier: Apache-2.0

// Package profile writes the profiles of the Millrace programs that the benchmarks run.
package profile

import (
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
)

// Start starts a CPU profile in the file name.cpu. The returned function ends it, and writes all allocations of the
// process so far to name.mem.
func Start(name string) (end func() error, err error) {
	cpu, err := os.Create(name + ".cpu")
	if err != nil {
		return nil, fmt.Errorf("create a profile: %w", err)
	}
	if err := pprof.StartCPUProfile(cpu); err != nil {
		return nil, errors.Join(fmt.Errorf("start a profile: %w", err), cpu.Close())
	}
	return func() error {
		pprof.StopCPUProfile()
		mem, err := os.Create(name + ".mem")
		if err != nil {
			return errors.Join(fmt.Errorf("create a profile: %w", err), cpu.Close())
		}
		return errors.Join(pprof.Lookup("allocs").WriteTo(mem, 0), mem.Close(), cpu.Close())
	}, nil
}
