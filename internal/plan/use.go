// SPDX-License-Identifier: Apache-2.0

package plan

import "slices"

// A Use declares what an operator does with the keys, values and headers of its records. A source uses it to avoid
// unnecessary copies. The zero value promises nothing.
type Use struct {
	// IgnoresValues promises that the operator does not read, retain or forward values.
	IgnoresValues bool
	// DigestsValues promises that neither the state nor the results of the operator point into a value.
	DigestsValues bool
	// Forgets promises that the operator retains no part of a record, and calls user code only to compute its results.
	Forgets bool
	// PassesValues promises that the operator retains no value, though its results may point into one.
	PassesValues bool
	// BorrowsKeys promises that the operator neither retains keys nor passes them to user code, including serdes.
	BorrowsKeys bool
	// CopiesKeys promises that the keys of the results share no memory with the input keys.
	CopiesKeys bool
	// BorrowsHeaders promises that the operator neither retains headers nor passes them to user code.
	BorrowsHeaders bool
	// TakesHeaders is a warning, not a promise: the operator retains headers, or passes them to a function that may.
	TakesHeaders bool
}

// ValuesUnread reports whether no downstream operator reads the values that n emits.
func (n *Node) ValuesUnread() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) { return u.IgnoresValues, true })
}

// ValuesForgotten reports whether no downstream operator retains any part of the values that n emits.
func (n *Node) ValuesForgotten() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) {
		ends = u.IgnoresValues || u.DigestsValues
		return ends || u.Forgets, ends
	})
}

// ValuesReleased reports whether n may modify a value once the call that emits it has returned.
func (n *Node) ValuesReleased() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) {
		ends = u.IgnoresValues || u.DigestsValues
		return ends || u.Forgets || u.PassesValues, ends
	})
}

// RecordsForgotten reports whether no downstream operator retains any part of the records that n emits.
func (n *Node) RecordsForgotten() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) { return u.Forgets, false })
}

// HeadersKept reports whether a downstream operator may retain the headers of the records that n emits.
func (n *Node) HeadersKept() bool {
	return !n.RecordsForgotten() && !n.allDownstream(func(u Use) (holds, ends bool) { return !u.TakesHeaders, false })
}

// HeadersBorrowed reports whether n may reuse the memory of headers once the call that emits them has returned.
func (n *Node) HeadersBorrowed() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) { return u.BorrowsHeaders, false })
}

// KeysBorrowed reports whether n may reuse the memory of a key once the call that emits it has returned.
func (n *Node) KeysBorrowed() bool {
	return n.allDownstream(func(u Use) (holds, ends bool) { return u.BorrowsKeys, u.CopiesKeys })
}

// allDownstream reports whether the function test returns holds = true for all operators downstream of n. If it returns
// ends = true for an operator, the search skips that operator's children.
func (n *Node) allDownstream(test func(Use) (holds, ends bool)) bool {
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
