// SPDX-License-Identifier: Apache-2.0

package batch

import (
	"math/bits"
	"sync"
)

// Builders share their memory, in sizes that are powers of two. A lane's batches differ a thousandfold in size: a few
// results after each linger, and a changelog's megabytes at each commit. If each kept its own memory, all would grow
// to the largest size.
const (
	leastShift = 8
	mostShift  = 20

	// mostGrowth is the most room, in bytes, that a batch above the largest size gets beyond its records.
	mostGrowth = 512 << 10
)

// memories has unused memory of each size.
var memories [mostShift - leastShift + 1]sync.Pool

// Reserve makes room for a batch of n bytes.
func (b *Builder) Reserve(n int) {
	if n <= cap(b.buf) {
		return
	}
	memory := takeMemory(n)
	buf := append(*memory, b.buf...)
	giveMemory(b.memory)
	b.buf, b.memory = buf, memory
}

// Release empties the builder, and gives its memory to others.
func (b *Builder) Release() {
	giveMemory(b.memory)
	*b = Builder{}
}

// takeMemory returns an empty slice with room for n bytes.
func takeMemory(n int) *[]byte {
	shift := max(bits.Len(uint(n-1)), leastShift)
	if shift > mostShift {
		return new(make([]byte, 0, n+mostGrowth))
	}
	if memory, ok := memories[shift-leastShift].Get().(*[]byte); ok {
		return memory
	}
	return new(make([]byte, 0, 1<<shift))
}

func giveMemory(memory *[]byte) {
	if memory != nil && cap(*memory) <= 1<<mostShift {
		memories[bits.Len(uint(cap(*memory)-1))-leastShift].Put(memory)
	}
}
