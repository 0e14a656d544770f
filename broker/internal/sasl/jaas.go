// SPDX-License-Identifier: Apache-2.0

package sasl

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// ParseJAAS returns the passwords, by user, in a sasl.jaas.config value. Its errors never quote the value.
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required user_billing="secret";
func ParseJAAS(text string) (map[string]string, error) {
	const word = `("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[^\s"'=;]+)`
	module := regexp.MustCompile(`^\s*[\w.]*\.(?:Plain|Scram|OAuthBearer)LoginModule\s+(?i:required|requisite|sufficient|optional)\b`)
	option := regexp.MustCompile(`^\s*` + word + `\s*=\s*` + word)

	head := module.FindString(text)
	if head == "" {
		return nil, errors.New(`want Kafka's PlainLoginModule, ScramLoginModule or OAuthBearerLoginModule, and then "required"`)
	}
	passwords := make(map[string]string)
	for n, rest := 0, text[len(head):]; strings.TrimSpace(rest) != ";"; n++ {
		m := option.FindStringSubmatch(rest)
		if m == nil {
			return nil, fmt.Errorf(`after %d options: want name="value", or a semicolon at the end`, n)
		}
		if user, ok := strings.CutPrefix(unquote(m[1]), "user_"); ok {
			passwords[user] = unquote(m[2])
		}
		rest = rest[len(m[0]):]
	}
	return passwords, nil
}

func unquote(word string) string {
	if word[0] != '"' && word[0] != '\'' {
		return word
	}
	var out []byte
	for i := 1; i < len(word)-1; i++ {
		c := word[i]
		if c == '\\' {
			i++
			c = word[i]
			if at := strings.IndexByte("abfnrtv", c); at >= 0 {
				c = "\a\b\f\n\r\t\v"[at]
			}
		}
		out = append(out, c)
	}
	return string(out)
}
