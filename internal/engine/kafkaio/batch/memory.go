// SPDX-License-Identifier: Apache-2.0

package batch

import "github.com/millrace/millrace/internal/sys/bufpool"

// Reserve ensures capacity for a batch of n bytes.
func (b *Builder) Reserve(n int) {
	if n <= cap(b.buf) {
		return
	}
	memory := bufpool.Take(n)
	buf := append(*memory, b.buf...)
	bufpool.Give(b.memory)
	b.buf, b.memory = buf, memory
}

// Release empties the builder and returns its memory to the pool.
func (b *Builder) Release() {
	bufpool.Give(b.memory)
	*b = Builder{}
}
