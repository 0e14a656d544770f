// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// dontNeed is POSIX_FADV_DONTNEED.
const dontNeed = 4

// cpuTime returns the CPU time of all threads of a process. It reads the process's CPU clock, which counts nanoseconds,
// whereas /proc counts hundredths of a second. The system call takes an address, hence unsafe.
func cpuTime(pid int) (time.Duration, error) {
	const sched = 2 // CPUCLOCK_SCHED, of a process
	clock := ^pid<<3 | sched
	var at syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(clock), uintptr(unsafe.Pointer(&at)), 0); errno != 0 {
		return 0, fmt.Errorf("measure process %d: %w", pid, errno)
	}
	return time.Duration(at.Nano()), nil
}

// PeakMemory returns the peak resident bytes of an exited process or of its largest descendant.
func PeakMemory(p *os.ProcessState) int64 { return p.SysUsage().(*syscall.Rusage).Maxrss << 10 }

// compilerTime returns the CPU time of a JVM's JIT compilers, and 0 for any other process.
func compilerTime(pid int) (time.Duration, error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	if err != nil {
		return 0, fmt.Errorf("list the threads of process %d: %w", pid, err)
	}
	var sum time.Duration
	for _, thread := range threads {
		if name, _ := os.ReadFile(filepath.Join(thread, "comm")); !strings.Contains(string(name), " CompilerThre") {
			continue // another thread, or one that has ended
		}
		var ran time.Duration
		stat, err := os.ReadFile(filepath.Join(thread, "schedstat"))
		if err == nil {
			_, err = fmt.Sscan(string(stat), &ran)
		}
		if err != nil {
			return 0, fmt.Errorf("measure the compilers of process %d: %w", pid, err)
		}
		sum += ran
	}
	return sum, nil
}

// Suspend stops a process until resume is called. Its connections stay open.
func Suspend(pid int) (resume func() error, err error) {
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		return nil, fmt.Errorf("suspend process %d: %w", pid, err)
	}
	return func() error { return syscall.Kill(pid, syscall.SIGCONT) }, nil
}

// DropPageCache evicts the segments in a broker's directory from the page cache, so that the next read goes to disk.
func DropPageCache(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // deleted meanwhile
			return nil
		}
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".log") {
			return err
		}
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("drop the page cache: %w", err)
		}
		defer f.Close()
		if err := f.Sync(); err != nil { // dirty pages cannot be dropped
			return fmt.Errorf("drop the page cache: %w", err)
		}
		if _, _, errno := syscall.Syscall6(syscall.SYS_FADVISE64, f.Fd(), 0, 0, dontNeed, 0, 0); errno != 0 {
			return fmt.Errorf("drop the page cache: %w", errno)
		}
		return nil
	})
}
