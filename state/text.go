// SPDX-License-Identifier: Apache-2.0

package state

import "github.com/millrace/millrace/state/internal/prefetch"

// text is the types whose bytes lie outside the value, and are found without a serde.
type text interface{ string | []byte }

// forText returns the one of two functions that is an F, or nil if none is.
func forText[F any](ofString, ofBytes any) F {
	if f, ok := ofString.(F); ok {
		return f
	}
	f, _ := ofBytes.(F)
	return f
}

// lengthOf returns the function that measures a V outside its cell, or nil if V is no text.
func lengthOf[V any]() func(V) int { return forText[func(V) int](textLen[string], textLen[[]byte]) }

func textLen[T text](b T) int { return len(b) }

// prefetchOf returns the function that asks for the bytes of a V, or nil if V is no text.
func prefetchOf[V any]() func(V) {
	return forText[func(V)](prefetch.Text[string], prefetch.Text[[]byte])
}
