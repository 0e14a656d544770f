// SPDX-License-Identifier: Apache-2.0

package main

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/ktable"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
	"github.com/millrace/millrace/window"
)

// The topics of the example.
var (
	Lines  = topic.Unkeyed[string]("wordcount-lines")
	Counts = topic.Of[string, int64]("wordcount-counts")
)

// wordCount builds the streaming job.
func wordCount() *processor.Topology {
	t := processor.NewTopology("wordcount")
	kstream.From(t, Lines).
		FlatMapSeq(words).
		GroupBy("by-word", func(_ topic.NoKey, word string) string { return word }).
		Count("counts", ktable.Emit(window.OnCommit)).
		To(Counts)
	return t
}

// words yields the words of a line: runs of letters, in lower case. A combining accent counts as part of its word.
func words(line string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for start := 0; start < len(line); {
			if c := line[start]; c < utf8.RuneSelf && !letter(c) {
				start++
				continue
			}
			end := start
			for end < len(line) && letter(line[end]) {
				end++
			}
			if end < len(line) && line[end] >= utf8.RuneSelf {
				if end = wordEnd(line, end); end == start {
					start++
					continue
				}
			}
			if !yield(lower(line[start:end])) {
				return
			}
			start = end
		}
	}
}

func letter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' }

// wordEnd returns the end of the run of Unicode letters that starts at the given index.
func wordEnd(line string, at int) int {
	for i, r := range line[at:] {
		if !unicode.IsLetter(r) && !unicode.IsMark(r) {
			return at + i
		}
	}
	return len(line)
}

// lower returns word in lower case. It takes a fast path for words that consist only of a to z.
func lower(word string) string {
	for i := range len(word) {
		if word[i]-'a' > 'z'-'a' {
			return strings.ToLower(word)
		}
	}
	return word
}
