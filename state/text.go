// SPDX-License-Identifier: Apache-2.0

package state

// lengthOf returns the function that measures a V outside its cell, or nil if V is neither a string nor bytes.
func lengthOf[V any]() func(V) int {
	if f, ok := any(textLen[string]).(func(V) int); ok {
		return f
	}
	f, _ := any(textLen[[]byte]).(func(V) int)
	return f
}

func textLen[T string | []byte](b T) int { return len(b) }
