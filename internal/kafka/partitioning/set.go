// SPDX-License-Identifier: Apache-2.0

package partitioning

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"
)

// A Set is a set of schemes by which a producer may have partitioned a topic. Each of the three [Known] partitioners
// gives two schemes, because the key of a windowed result ends with its window. Bits 0 to 2 stand for hashing the key
// without the window, and bits 3 to 5 for hashing the whole key. Sets are stored with committed offsets: see
// docs/reference/offset-metadata.md.
type Set uint8

// Sets of all known partitioners.
const (
	KeyOnly    Set = 0b000111 // keys without a window can have only these schemes
	WithWindow Set = 0b111000
	All            = KeyOnly | WithWindow
)

// Schemes returns the two schemes of a known partitioner, and All for any other.
func (p Partitioner) Schemes() Set {
	if i := slices.Index(Known[:], p); i >= 0 {
		return 0b001001 << i
	}
	return All
}

// A Position is the partition in which a key was found.
type Position struct {
	Partition, Partitions int32
	Window                int // bytes at the end of the key that encode its window
}

// Fitting returns the schemes of s that map key to the partition in which it was found. It computes one hash for each
// scheme of s.
func (s Set) Fitting(key []byte, at Position) (fitting Set) {
	for rest := s; rest != 0; rest &= rest - 1 {
		i := bits.TrailingZeros8(uint8(rest))
		hashed := key
		if i < len(Known) {
			hashed = key[:max(0, len(key)-at.Window)]
		}
		if Known[i%len(Known)].Partition(hashed, at.Partitions) == at.Partition {
			fitting |= 1 << i
		}
	}
	return fitting
}

// Splits reports whether other has some schemes of s, but not all.
func (s Set) Splits(other Set) bool { return s&other != 0 && s&other != s }

// String names the schemes, for messages.
func (s Set) String() string {
	var names []string
	for i, p := range Known {
		if s&(1<<i) != 0 {
			names = append(names, string(p))
		}
		if s&(1<<(i+len(Known))) != 0 {
			names = append(names, string(p)+" of key and window")
		}
	}
	return strings.Join(names, " or ")
}

// A Sample is one distinct key of a partition.
type Sample struct {
	Fits      Set   // the schemes that map the key to its partition
	Timestamp int64 // of its first record
}

// Vote returns the schemes of s that fit the most samples. In a tie, it prefers the schemes that fit the oldest
// samples, so that a later vote agrees with an earlier one. Vote sorts the samples in place.
func (s Set) Vote(samples []Sample) (best Set) {
	most := 0
	for rest := s; rest != 0; rest &= rest - 1 {
		scheme, votes := rest&-rest, 0
		for _, sample := range samples {
			if sample.Fits&scheme != 0 {
				votes++
			}
		}
		if votes > most {
			best, most = 0, votes
		}
		if votes == most {
			best |= scheme
		}
	}
	slices.SortStableFunc(samples, func(a, b Sample) int { return cmp.Compare(a.Timestamp, b.Timestamp) })
	for _, sample := range samples {
		if best.Splits(sample.Fits) {
			best &= sample.Fits
		}
	}
	return best
}
