// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"fmt"
	"strings"
)

// A charset converts text from the binary log to UTF-8. It asks the server to convert each distinct character, and
// caches the answer. The server also converts the text of snapshots, so both agree in every character set. A nil
// charset stands for UTF-8 or binary data, and converts nothing.
type charset struct {
	server *server
	name   string
	ascii  bool // bytes below 0x80 are ASCII
	known  map[string]string
	text   []byte
}

func (s *server) charset(name string) *charset {
	if name == "" || name == "binary" || strings.HasPrefix(name, "utf8") {
		return nil
	}
	if s.charsets[name] == nil {
		ascii := name != "swe7" && name != "ucs2" && !strings.HasPrefix(name, "utf")
		s.charsets[name] = &charset{server: s, name: name, ascii: ascii, known: map[string]string{}}
	}
	return s.charsets[name]
}

// charsetOf returns the name of the character set of a collation.
func (s *server) charsetOf(collation uint64) (string, error) {
	rows, err := s.query("SELECT CHARACTER_SET_NAME FROM information_schema.COLLATIONS WHERE ID = ?", collation)
	// MariaDB lists its newer collations in another table, because each applies to several character sets.
	if err == nil && len(rows) == 0 && s.mariaDB() {
		rows, err = s.query("SELECT CHARACTER_SET_NAME FROM information_schema.COLLATION_CHARACTER_SET_APPLICABILITY WHERE ID = ?", collation)
	}
	if err == nil && len(rows) == 0 {
		err = fmt.Errorf("the server has no collation %d", collation)
	}
	if err != nil {
		return "", err
	}
	return rows[0][0], nil
}

// toUTF8 returns the text in UTF-8. The result is valid until the next call.
func (c *charset) toUTF8(text []byte) ([]byte, error) {
	if c == nil {
		return text, nil
	}
	c.text = c.text[:0]
	for len(text) > 0 {
		if c.ascii && text[0] < 0x80 {
			c.text, text = append(c.text, text[0]), text[1:]
			continue
		}
		char := text[:min(c.width(text), len(text))]
		converted, ok := c.known[string(char)]
		if !ok {
			rows, err := c.server.query(fmt.Sprintf("SELECT CONVERT(CONVERT(X'%x' USING %s) USING utf8mb4)", char, quote(c.name)))
			if err != nil {
				return nil, err
			}
			converted = rows[0][0]
			c.known[string(char)] = converted
		}
		c.text, text = append(c.text, converted...), text[len(char):]
	}
	return c.text, nil
}

// width returns the number of bytes of the first character, which is not ASCII.
func (c *charset) width(text []byte) int {
	first, second := text[0], text[min(1, len(text)-1)]
	either := func(condition bool, yes, no int) int {
		if condition {
			return yes
		}
		return no
	}
	switch c.name {
	case "ucs2", "big5", "gbk", "gb2312", "euckr":
		return 2
	case "utf32":
		return 4
	case "utf16":
		return either(first&0xfc == 0xd8, 4, 2)
	case "utf16le":
		return either(second&0xfc == 0xd8, 4, 2)
	case "gb18030":
		return either(second-'0' <= 9, 4, 2)
	case "ujis", "eucjpms":
		return either(first == 0x8f, 3, 2)
	case "sjis", "cp932":
		return either(0xa1 <= first && first <= 0xdf, 1, 2)
	}
	return 1
}
