// SPDX-License-Identifier: Apache-2.0

package storesql

import "strings"

// Split returns the statements of text that end with a semicolon, without it, and the unfinished rest. It omits
// statements of only spaces and comments. The rest is empty if it has nothing else either, and no comment is open.
func Split(text string) (statements []string, rest string) {
	start, blank := 0, true
	for i := 0; i < len(text); i++ {
		opening, closing := text[i:i+1], ""
		switch c := text[i]; {
		case c == ';':
			if !blank {
				statements = append(statements, strings.TrimSpace(text[start:i]))
			}
			start, blank = i+1, true
		case strings.HasPrefix(text[i:], "--"):
			opening, closing = "--", "\n"
		case strings.HasPrefix(text[i:], "/*"):
			opening, closing = "/*", "*/"
		case c == '\'', c == '"', c == '`': // a doubled quote ends one string and begins the next
			closing, blank = opening, false
		case c == '[':
			closing, blank = "]", false
		case !strings.Contains(" \t\n\f\r", opening):
			blank = false
		}
		if closing == "" {
			continue
		}
		inside := strings.Index(text[i+len(opening):], closing)
		if inside < 0 {
			blank = blank && opening == "--"
			break
		}
		i += len(opening) + inside + len(closing) - 1
	}
	if blank {
		return statements, ""
	}
	return statements, text[start:]
}
