// SPDX-License-Identifier: Apache-2.0

package formats

import (
	"bytes"
	"errors"
	"slices"

	"github.com/millrace/millrace/connect/fileopt"
)

// A kind is the JSON type of a CSV column or cell. Its value is a character, which is stored in a file's [Position].
type kind byte

const (
	kindUnknown kind = '?' // only nulls so far
	kindBool    kind = 'b'
	kindWhole   kind = 'n' // numbers, so far without a decimal mark
	kindPoint   kind = '.'
	kindComma   kind = ','
	kindText    kind = 't'
)

func (k kind) number() bool { return k == kindWhole || k == kindPoint || k == kindComma }

// with returns the kind of a column that has values of both kinds.
func (k kind) with(other kind) kind {
	switch {
	case k == other || other == kindUnknown || other == kindWhole && k.number():
		return k
	case k == kindUnknown || k == kindWhole && other.number():
		return other
	}
	return kindText
}

// A spelling describes how a file writes nulls and numbers.
type spelling struct {
	nulls   []string
	decimal byte // the configured decimal mark, or 0
	either  bool // accept both point and comma, because semicolon-separated files often use a decimal comma
	// quotedText means that a quoted cell counts as text, even if it looks like a number. The exception is a cell that
	// contains the separator, such as "1,5", because it could not be written without quotes.
	quotedText bool
	separator  byte
}

func spellingOf(o fileopt.Reading, separator byte) spelling {
	s := spelling{nulls: o.Null, quotedText: !o.QuotedNumbers, separator: separator}
	switch o.Decimal {
	case "point":
		s.decimal = '.'
	case "comma":
		s.decimal = ','
	default:
		s.either = separator == ';'
	}
	return s
}

func (s spelling) null(text []byte) bool {
	return len(text) == 0 || slices.Contains(s.nulls, string(text))
}

// appendCell appends a cell as a JSON number or boolean, if it is one, and returns the cell's kind. The result sure is
// false for numbers such as 1.234 and 1,234, whose decimal mark could also be a thousands separator.
func (s spelling) appendCell(dst []byte, c cell) (_ []byte, _ kind, sure bool) {
	text := c.text
	switch {
	case s.null(text):
		return dst, kindUnknown, true
	case c.quoted && s.quotedText && bytes.IndexByte(text, s.separator) < 0:
		return dst, kindText, true
	case text[0] > '9' && bytes.EqualFold(text, []byte("true")):
		return append(dst, "true"...), kindBool, true
	case text[0] > '9' && bytes.EqualFold(text, []byte("false")):
		return append(dst, "false"...), kindBool, true
	}
	out, k, sure := s.appendNumber(dst, text)
	if k == kindText {
		return dst, kindText, true
	}
	return out, k, sure
}

// pair examines text that looks like a number with a decimal comma. The first result reports whether it could instead
// be a list of two ascending numbers of similar size, such as 3,4 or 10,12. The second reports whether it has two
// decimals, like an amount of money.
func (s spelling) pair(text []byte) (pair, cents bool) {
	if !s.either {
		return false, false
	}
	a, b, ok := bytes.Cut(text, []byte(","))
	if !ok || digits(a) != len(a) || digits(b) != len(b) || len(a) == 0 || len(b) == 0 || a[0] == '0' || b[0] == '0' {
		return false, false
	}
	return len(b) == len(a)+1 || len(b) == len(a) && bytes.Compare(a, b) < 0, len(b) == 2
}

// wholeDigits is the largest number of digits that always fits in 64 bits. Longer runs of digits count as text.
const wholeDigits = 18

// appendNumber appends text as a JSON number. It returns kindText if text is not a number, or is probably a code or an
// identifier: 007, +49301234, 12E3 and long runs of digits.
func (s spelling) appendNumber(dst, text []byte) (_ []byte, k kind, sure bool) {
	if text[0] == '-' {
		dst, text = append(dst, '-'), text[1:]
	}
	whole := digits(text)
	if whole == 0 || whole > 1 && text[0] == '0' {
		return dst, kindText, true
	}
	mayGroup := whole <= 3 && text[0] != '0'
	dst, text = append(dst, text[:whole]...), text[whole:]
	for mayGroup && s.decimal != 0 {
		mark := s.groupMark(text)
		if mark == 0 || digits(text[mark:]) != 3 {
			break
		}
		dst, text, whole = append(dst, text[mark:mark+3]...), text[mark+3:], whole+3
	}
	k, sure = kindWhole, true
	if len(text) > 1 && s.decimalMark(text[0]) && digits(text[1:]) > 0 {
		n := digits(text[1:])
		k, sure = kind(text[0]), !(s.either && mayGroup && n == 3 && len(text) == 4)
		dst, text = append(append(dst, '.'), text[1:1+n]...), text[1+n:]
	}
	if len(text) == 0 && (k != kindWhole || whole <= wholeDigits) || exponent(text, k != kindWhole) {
		return append(dst, text...), k, sure
	}
	return dst, kindText, true
}

func (s spelling) decimalMark(c byte) bool {
	if s.decimal != 0 {
		return c == s.decimal
	}
	return c == '.' || c == ',' && s.either
}

// groupMark returns the length of the thousands separator at the start of text, or 0.
func (s spelling) groupMark(text []byte) int {
	for _, mark := range [...]string{".", ",", " ", "'", "\u00a0", "\u202f", "\u2019"} {
		if mark[0] != s.decimal && bytes.HasPrefix(text, []byte(mark)) {
			return len(mark)
		}
	}
	return 0
}

// exponent reports whether text is an exponent. A sign is required unless the number has a fraction.
func exponent(text []byte, fraction bool) bool {
	if len(text) < 2 || text[0]|0x20 != 'e' {
		return false
	}
	signed := text[1] == '+' || text[1] == '-'
	if text = text[1:]; signed {
		text = text[1:]
	}
	return (signed || fraction) && len(text) > 0 && len(text) <= 3 && digits(text) == len(text)
}

func digits(text []byte) (n int) {
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return n
}

// ErrAmbiguous means that a number's only mark may be a decimal mark or a thousands separator.
var ErrAmbiguous = errors.New("its mark may separate decimals or thousands: set csv.decimal to point or comma")

// AppendNumber appends a cell of the open CSV file as a JSON number, for a caller that knows the column's type. It
// follows the file's decimal mark. It reports whether it has recognized a number.
func (r *Reader) AppendNumber(dst, text []byte) (_ []byte, ok bool, _ error) {
	if r.rows == nil || len(text) == 0 {
		return dst, false, nil
	}
	switch out, k, sure := r.rows.spelling.appendNumber(dst, text); {
	case k == kindText:
		return dst, false, nil
	case !sure:
		return dst, false, ErrAmbiguous
	default:
		return out, true, nil
	}
}

// ReadsPoint reports whether a point can be the decimal mark of the open CSV file.
func (r *Reader) ReadsPoint() bool { return r.rows == nil || r.rows.spelling.decimalMark('.') }
