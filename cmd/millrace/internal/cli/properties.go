// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
)

var endsOfLines = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// ReadProperties calls the function set for each property of a Java properties file, and reports all invalid lines.
// Values still have their escapes: see [Unescape].
func ReadProperties(file string, set func(name, value string) error) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	text, err := io.ReadAll(Text(f))
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	var errs []error
	n, whole := 0, ""
	for line := range strings.Lines(endsOfLines.Replace(string(text)) + "\n\n") {
		n++
		line = strings.TrimSpace(line)
		if whole == "" && (line == "" || line[0] == '#' || line[0] == '!') {
			continue
		}
		if whole += line; (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 {
			whole = whole[:len(whole)-1]
			continue
		}
		name, value, ok := CutProperty(whole)
		whole = ""
		err := errors.New("want name=value")
		if ok {
			err = set(name, value)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", file, n, err))
		}
	}
	return errors.Join(errs...)
}

// Unescape resolves the escapes in the value of a property.
func Unescape(value string) string { return escapes.ReplaceAllStringFunc(value, unescape) }

// escapes matches the escapes of Java properties. It matches a run of \uXXXX as a whole, because a surrogate pair takes
// two.
var escapes = regexp.MustCompile(`(?:\\u[[:xdigit:]]{4})+|\\.`)

func unescape(escape string) (text string) {
	if escape == `\b` || json.Unmarshal([]byte(`"`+escape+`"`), &text) != nil { // JSON has the same escapes, plus \b
		return escape[1:]
	}
	return text
}

// CutProperty splits "name=value". As in Java, a colon or a space may replace the equals sign.
func CutProperty(s string) (name, value string, ok bool) {
	s = strings.TrimSpace(s)
	i := strings.IndexAny(s, "=: \t")
	if i <= 0 {
		return "", "", false
	}
	value = strings.TrimSpace(s[i:])
	if value[0] == '=' || value[0] == ':' {
		value = strings.TrimSpace(value[1:])
	}
	return s[:i], value, true
}
