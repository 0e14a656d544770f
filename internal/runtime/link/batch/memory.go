// SPDX-License-Identifier: Apache-2.0

package batch

import "github.com/millrace/millrace/internal/blocks"

// Reserve makes room for a batch of n bytes.
func (b *Builder) Reserve(n int) {
	if n <= cap(b.buf) {
		return
	}
	memory := blocks.Take(n)
	buf := append(*memory, b.buf...)
	blocks.Give(b.memory)
	b.buf, b.memory = buf, memory
}

// Release empties the builder, and gives its memory to others.
func (b *Builder) Release() {
	blocks.Give(b.memory)
	*b = Builder{}
}
