// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"sync"
	"sync/atomic"
)

// sideBySide calls fn for 0 to n-1 on at most atOnce goroutines, the caller's among them, and waits for all calls. It is for
// work that mostly waits for the disk.
func sideBySide(n, atOnce int, fn func(i int)) {
	var next atomic.Int64
	work := func() {
		for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
			fn(i - 1)
		}
	}
	var wg sync.WaitGroup
	for range min(n, atOnce) - 1 {
		wg.Go(work)
	}
	work()
	wg.Wait()
}

// openers returns how many goroutines open n logs.
func openers(n int) int {
	const most, each = 16, 8
	return min((n+each-1)/each, most)
}

// untilError calls open for 0 to n-1 side by side. After the first error it begins no more calls.
func untilError(n int, open func(i int) error) error {
	var failed atomic.Pointer[error]
	sideBySide(n, openers(n), func(i int) {
		if failed.Load() != nil {
			return
		}
		if err := open(i); err != nil {
			failed.CompareAndSwap(nil, &err)
		}
	})
	if err := failed.Load(); err != nil {
		return *err
	}
	return nil
}
