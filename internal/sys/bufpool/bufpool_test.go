// SPDX-License-Identifier: Apache-2.0

package bufpool_test

import (
	"testing"

	"github.com/millrace/millrace/internal/sys/bufpool"
)

func TestABlockIsEmptyAndAtMostTwiceAsLargeAsAskedFor(t *testing.T) {
	bufpool.Give(nil)
	for range 3 { // the later rounds get used blocks
		for size := 2; size <= 4*bufpool.Most; size *= 2 {
			for _, n := range []int{size - 1, size, size + 1} {
				block := bufpool.Take(n)
				if len(*block) != 0 || cap(*block) < n || cap(*block) > max(2*n, bufpool.Least) {
					t.Fatalf("a block for %d bytes has %d, and room for %d", n, len(*block), cap(*block))
				}
				*block = (*block)[:n]
				bufpool.Give(block)
			}
		}
	}
}
