// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"slices"
	"sync"
	"weak"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// spares holds weak pointers to the buffers of released fetch responses, the newest last. Buffers in a sync.Pool would
// count as live heap, so the garbage collector would let the heap grow by a multiple of their size.
var spares struct {
	sync.Mutex
	all []weak.Pointer[[]byte]
}

// takeMemory returns a buffer of n bytes, which may contain an earlier response. Its capacity is at most 2*n.
func takeMemory(n int) *[]byte {
	if memory := takeSpare(n); memory != nil {
		*memory = (*memory)[:n]
		return memory
	}
	return new(make([]byte, n, n+n/16)) // the next response may be a little longer
}

func takeSpare(n int) *[]byte {
	spares.Lock()
	defer spares.Unlock()
	for i, spare := range slices.Backward(spares.all) {
		memory := spare.Value()
		fits := memory != nil && n <= cap(*memory) && cap(*memory) <= 2*n
		if memory == nil || fits {
			spares.all = slices.Delete(spares.all, i, i+1)
		}
		if fits {
			return memory
		}
	}
	return nil
}

func releaseMemory(memory *[]byte) {
	if invariant.Enabled { // so that tests notice a use after release
		clear(*memory)
	}
	spares.Lock()
	defer spares.Unlock()
	spares.all = append(spares.all, weak.Make(memory))
}
