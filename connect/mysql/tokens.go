// SPDX-License-Identifier: Apache-2.0

package mysql

import "strings"

// A token is a word, a quoted name or text, or a sign.
type token struct {
	text   string
	quoted bool
}

// tokens are the rest of a statement.
type tokens []token

// split returns the tokens of a statement. What a comment such as /*!40005 ... */ holds is part of the statement.
// escapes says whether a backslash escapes in texts.
func split(sql string, escapes bool) (all tokens) {
	for sql != "" {
		n := 1
		switch c := sql[0]; {
		case c <= ' ':
		case strings.HasPrefix(sql, "/*!"), strings.HasPrefix(sql, "/*M!"):
			n = len(sql) - len(strings.TrimLeft(sql[strings.IndexByte(sql, '!')+1:], "0123456789"))
		case strings.HasPrefix(sql, "*/"):
			n = 2
		case strings.HasPrefix(sql, "/*"):
			_, rest, _ := strings.Cut(sql[2:], "*/")
			n = len(sql) - len(rest)
		case c == '#', strings.HasPrefix(sql, "--") && (len(sql) == 2 || sql[2] <= ' '):
			_, rest, _ := strings.Cut(sql, "\n")
			n = len(sql) - len(rest)
		case c == '`' || c == '"' || c == '\'':
			var text string
			text, n = unquote(sql, escapes && c != '`')
			all = append(all, token{text, true})
		default:
			for inWord(c) && n < len(sql) && inWord(sql[n]) {
				n++
			}
			all = append(all, token{text: sql[:n]})
		}
		sql = sql[n:]
	}
	return all
}

func inWord(c byte) bool {
	return c >= 0x80 || c == '_' || c == '$' || c-'0' <= 9 || (c|0x20)-'a' < 26
}

// unquote returns the text between the quote that sql begins with and its match, and the length with both.
func unquote(sql string, escapes bool) (string, int) {
	var text []byte
	for i := 1; i < len(sql); i++ {
		c, more := sql[i], i+1 < len(sql)
		switch {
		case c == sql[0] && more && sql[i+1] == c:
			i++
		case c == sql[0]:
			return string(text), i + 1
		case c == '\\' && escapes && more:
			i++
			if c = sql[i]; strings.IndexByte("0nrtZ", c) >= 0 {
				c = "\x00\n\r\t\x1a"[strings.IndexByte("0nrtZ", c)]
			}
		}
		text = append(text, c)
	}
	return string(text), len(sql)
}

// take removes keywords or signs from the front if they are all there.
func (t *tokens) take(words ...string) bool {
	if len(*t) < len(words) {
		return false
	}
	for i, word := range words {
		if (*t)[i].quoted || !strings.EqualFold((*t)[i].text, word) {
			return false
		}
	}
	*t = (*t)[len(words):]
	return true
}

// takeAny removes one of some keywords.
func (t *tokens) takeAny(words ...string) bool {
	for _, word := range words {
		if t.take(word) {
			return true
		}
	}
	return false
}

// seek removes all up to and including keywords. If they are missing, nothing is left.
func (t *tokens) seek(words ...string) bool {
	for len(*t) > 0 {
		if t.take(words...) {
			return true
		}
		t.next()
	}
	return false
}

func (t tokens) has(words ...string) bool { return t.seek(words...) }

// next removes a token and returns its text, or "" at the end.
func (t *tokens) next() string {
	if len(*t) == 0 {
		return ""
	}
	text := (*t)[0].text
	*t = (*t)[1:]
	return text
}

// name removes the name of a table, which may leave out its database.
func (t *tokens) name(database string) name {
	t.take(".")
	first := t.next()
	if t.take(".") {
		return name{first, t.next()}
	}
	return name{database, first}
}

// clauses splits at the commas outside of parentheses.
func (t tokens) clauses() (all []tokens) {
	depth, from := 0, 0
	for i, one := range t {
		switch one {
		case token{text: "("}:
			depth++
		case token{text: ")"}:
			depth--
		case token{text: ","}:
			if depth == 0 {
				all, from = append(all, t[from:i]), i+1
			}
		}
	}
	return append(all, t[from:])
}
