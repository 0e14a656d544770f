// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"slices"
	"sync"
	"weak"

	"github.com/millrace/millrace/internal/debug/invariant"
)

// spares is the memory of released answers, the newest last. It is held weakly. In a sync.Pool it would count as live
// heap, of which the garbage collector allows itself a multiple.
var spares struct {
	sync.Mutex
	all []weak.Pointer[[]byte]
}

// takeMemory returns n bytes, which may hold an earlier answer. Their capacity is at most twice that.
func takeMemory(n int) *[]byte {
	if memory := takeSpare(n); memory != nil {
		*memory = (*memory)[:n]
		return memory
	}
	return new(make([]byte, n, n+n/16)) // the next answer may be a little longer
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

func giveMemory(memory *[]byte) {
	if invariant.Enabled { // a test notices who still reads it
		clear(*memory)
	}
	spares.Lock()
	defer spares.Unlock()
	spares.all = append(spares.all, weak.Make(memory))
}
