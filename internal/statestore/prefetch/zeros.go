// SPDX-License-Identifier: Apache-2.0

package prefetch

import "unsafe"

// pageBytes is the least size of a page of memory.
const pageBytes = 4 << 10

// Zeros allocates the slots of a hash table, and writes to each of their memory pages. Without that write, a page that
// is read first would cost two faults: the kernel maps its shared zero page at the read, and replaces it at the first
// write. The replacement also interrupts the other CPUs.
func Zeros[T uint32 | uint64](n int) []T {
	slots := make([]T, n)
	for i := 0; i < n; i += pageBytes / int(unsafe.Sizeof(slots[0])) {
		slots[i] = 0
	}
	return slots
}
