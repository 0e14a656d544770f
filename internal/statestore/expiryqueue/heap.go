// SPDX-License-Identifier: Apache-2.0

package expiryqueue

type entry struct {
	time int64
	key  []byte // nil: the keys of this time are in a page, and not in the heap
}

// A heap has the entry with the earliest time first.
type heap []entry

func (h *heap) push(e entry) {
	*h = append(*h, e)
	all, i := *h, len(*h)-1
	for ; i > 0 && all[(i-1)/2].time > e.time; i = (i - 1) / 2 {
		all[i] = all[(i-1)/2]
	}
	all[i] = e
}

func (h *heap) pop() entry {
	all, n, i := *h, len(*h)-1, 0
	first, last := all[0], all[n]
	for down := 1; down < n; i, down = down, 2*down+1 {
		if all[down+1].time < all[down].time {
			down++
		}
		if all[down].time >= last.time {
			break
		}
		all[i] = all[down]
	}
	all[i] = last
	all[n], *h = entry{}, all[:n]
	return first
}
