// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// A Use says what a step does with the keys, values and headers of its records. By it, a source knows which copies it can spare.
// The zero value promises nothing.
type Use struct {
	// IgnoresValues says that the step neither reads nor keeps values, and does not pass them on.
	IgnoresValues bool
	// DigestsValues says that neither the state nor the results of the step can point into a value.
	DigestsValues bool
	// Forgets says that the step keeps nothing of a record, and calls the program only to compute its results.
	Forgets bool
	// PassesValues says that the step keeps no value, though its results may point into one.
	PassesValues bool
	// BorrowsKeys says that the step neither keeps keys nor shows them to the program, which includes its serdes.
	BorrowsKeys bool
	// CopiesKeys says that the keys of its results share no memory with those of its records.
	CopiesKeys bool
	// BorrowsHeaders says that the step neither keeps headers nor shows them to the program.
	BorrowsHeaders bool
	// TakesHeaders is no promise but a warning: the step keeps headers, or gives them to a function that may.
	TakesHeaders bool
}

// ValuesUnread reports whether nothing behind n looks at the values that n sends on.
func (n *Node) ValuesUnread() bool {
	return n.allBehind(func(u Use) (holds, ends bool) { return u.IgnoresValues, true })
}

// ValuesForgotten reports whether no step behind n keeps anything of the values that n sends on.
func (n *Node) ValuesForgotten() bool {
	return n.allBehind(func(u Use) (holds, ends bool) {
		ends = u.IgnoresValues || u.DigestsValues
		return ends || u.Forgets, ends
	})
}

// ValuesReleased reports whether n may change a value once the call that sends it on has returned.
func (n *Node) ValuesReleased() bool {
	return n.allBehind(func(u Use) (holds, ends bool) {
		ends = u.IgnoresValues || u.DigestsValues
		return ends || u.Forgets || u.PassesValues, ends
	})
}

// RecordsForgotten reports whether no step behind n keeps anything of the records that n sends on.
func (n *Node) RecordsForgotten() bool {
	return n.allBehind(func(u Use) (holds, ends bool) { return u.Forgets, false })
}

// HeadersKept reports whether a step behind n may keep the headers of the records that n sends on.
func (n *Node) HeadersKept() bool {
	return !n.RecordsForgotten() && !n.allBehind(func(u Use) (holds, ends bool) { return !u.TakesHeaders, false })
}

// HeadersBorrowed reports whether the memory of the headers that n sends on is free again when that call returns.
func (n *Node) HeadersBorrowed() bool {
	return n.allBehind(func(u Use) (holds, ends bool) { return u.BorrowsHeaders, false })
}

// KeysBorrowed reports whether the memory of a key that n sends on is free again when that call returns.
func (n *Node) KeysBorrowed() bool {
	return n.allBehind(func(u Use) (holds, ends bool) { return u.BorrowsKeys, u.CopiesKeys })
}

// allBehind reports whether a test holds for the steps behind n, as far as those at which it ends.
func (n *Node) allBehind(test func(Use) (holds, ends bool)) bool {
	seen := map[*Node]bool{}
	var fails func(*Node) bool
	fails = func(c *Node) bool {
		if seen[c] {
			return false
		}
		seen[c] = true
		holds, ends := test(c.Use)
		return !holds || !ends && slices.ContainsFunc(c.Children, fails)
	}
	return !slices.ContainsFunc(n.Children, fails)
}
