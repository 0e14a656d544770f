// SPDX-License-Identifier: Apache-2.0

package state

// text is the types whose bytes lie outside the value, and are found without a serde.
type text interface{ string | []byte }

// forText returns the one of two functions that takes a V, or nil if V is no text.
func forText[V, R any](ofString func(string) R, ofBytes func([]byte) R) func(V) R {
	if f, ok := any(ofString).(func(V) R); ok {
		return f
	}
	f, _ := any(ofBytes).(func(V) R)
	return f
}

// lengthOf returns the function that measures a V outside its cell, or nil if V is no text.
func lengthOf[V any]() func(V) int { return forText[V](textLen[string], textLen[[]byte]) }

func textLen[T text](b T) int { return len(b) }

// touchOf returns touch for V, or nil if V is no text.
func touchOf[V any]() func(V) uint64 { return forText[V](touch[string], touch[[]byte]) }

// touch reads both ends and the middle of b.
func touch[T text](b T) uint64 {
	if len(b) == 0 {
		return 0
	}
	return uint64(b[0] + b[len(b)/2] + b[len(b)-1])
}
