// SPDX-License-Identifier: Apache-2.0

package mysql

import "strings"

// A token is a word, a quoted name or string, or a punctuation character.
type token struct {
	text   string
	quoted bool
}

// tokens holds the tokens of a SQL statement that have not been parsed yet.
type tokens []token

// split returns the tokens of a statement, including those in versioned comments such as /*!40005 ... */. If the flag
// escapes is set, a backslash in a string starts an escape sequence.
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

// unquote returns the content of the quoted string that sql begins with, and the string's length including the quotes.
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

// take consumes the given sequence of keywords or punctuation, and reports true, if the tokens begin with the whole
// sequence.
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

// takeAny consumes the next token if it is one of words.
func (t *tokens) takeAny(words ...string) bool {
	for _, word := range words {
		if t.take(word) {
			return true
		}
	}
	return false
}

// seek consumes tokens up to and including a sequence of keywords. If the sequence is missing, it consumes all tokens.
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

// next consumes a token and returns its text, or "" at the end.
func (t *tokens) next() string {
	if len(*t) == 0 {
		return ""
	}
	text := (*t)[0].text
	*t = (*t)[1:]
	return text
}

// name consumes a table name. database is the default for an unqualified name.
func (t *tokens) name(database string) name {
	t.take(".")
	first := t.next()
	if t.take(".") {
		return name{first, t.next()}
	}
	return name{database, first}
}

// clauses splits the tokens at the commas outside of parentheses.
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
