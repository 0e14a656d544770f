// SPDX-License-Identifier: Apache-2.0

// Package distinct estimates the number of distinct hashes in a stream, in 512 bytes.
package distinct

// A Counter keeps the greatest hash of each of 128 buckets. The more hashes a bucket gets, the closer its maximum is to
// the end of the range. The zero value is empty.
type Counter struct{ greatest [128]uint32 }

// Add counts a hash, unless it was counted before.
func (c *Counter) Add(hash uint64) {
	class := &c.greatest[hash%uint64(len(c.greatest))]
	*class = max(*class, uint32(hash>>32))
}

// About estimates the number of distinct hashes. Above a thousand, it is rarely off by more than a quarter.
func (c *Counter) About() int64 {
	const classes, end = int64(len(c.greatest)), 1 << 32
	gaps := int64(0)
	for _, greatest := range c.greatest {
		gaps += end - int64(greatest)
	}
	return classes*classes*end/gaps - classes
}
