// SPDX-License-Identifier: Apache-2.0

// Package suggest finds the closest known name for a mistyped one, for "did you mean" messages.
package suggest

import "strings"

// Of returns the known name with the smallest edit distance from word, ignoring case. It returns "" if no name is close
// enough. The limit is two edits or a third of the word's length, whichever is more.
func Of(word string, known []string) (best string) {
	word = strings.ToLower(word)
	least := max(len(word)/3, 2) + 1
	for _, name := range known {
		if len(word) > len(name)+least {
			continue
		}
		if d := distance(word, strings.ToLower(name)); d < least {
			best, least = name, d
		}
	}
	return best
}

// distance returns the Levenshtein distance of a and b, in bytes.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
