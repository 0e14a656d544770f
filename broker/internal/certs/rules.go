// SPDX-License-Identifier: Apache-2.0

package certs

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Rules turn a distinguished name into a user's name (KIP-371). The first rule that matches the whole
// name decides.
type Rules []rule

type rule struct {
	pattern  *regexp.Regexp
	template string // for Regexp.Expand
	letters  string // "L": lower case, "U": upper case
}

// ParseRules parses ssl.principal.mapping.rules: DEFAULT and RULE:pattern/replacement/[LU], with commas
// between them. An empty text is DEFAULT.
func ParseRules(text string) (Rules, error) {
	const (
		between = ", \t\r\n"
		field   = `((?:[^/\\]|\\.)*)/`
	)
	next := regexp.MustCompile(`^(?:DEFAULT|RULE:` + field + field + `([LU]?))\s*(?:,|$)`)
	var rules Rules
	for text = cmp.Or(strings.Trim(text, between), "DEFAULT"); text != ""; {
		m := next.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("want DEFAULT or RULE:pattern/replacement/[LU] at %.60q", text)
		}
		if strings.HasPrefix(text, "DEFAULT") {
			m[1], m[2] = `(?s).*`, "$0"
		}
		_, alone := regexp.Compile(m[1]) // without this separate check, a pattern such as "a)|(b" would pass
		pattern, err := regexp.Compile(`^(?:` + m[1] + `)$`)
		if err = cmp.Or(alone, err); err != nil {
			return nil, err
		}
		rules = append(rules, rule{pattern, templateOf(m[2], pattern.NumSubexp()), m[3]})
		text = strings.TrimLeft(text[len(m[0]):], between)
	}
	return rules, nil
}

// templateOf translates a Java regex replacement to a Go template. In Java a backslash escapes, and a group reference
// takes the longest run of digits that names a group. Kafka keeps a reference to a missing group as text.
func templateOf(replacement string, groups int) string {
	return regexp.MustCompile(`\\.|\$\{\w+\}|\$\d*`).ReplaceAllStringFunc(replacement, func(s string) string {
		if s[0] == '\\' {
			return strings.ReplaceAll(s[1:], "$", "$$")
		}
		if strings.HasPrefix(s, "${") {
			return s
		}
		for end := len(s); end > 1; end-- {
			if n, err := strconv.Atoi(s[1:end]); err == nil && n <= groups {
				return fmt.Sprintf("${%d}%s", n, s[end:])
			}
		}
		return "$" + s
	})
}

// User returns the name for a distinguished name. It is never empty.
func (rules Rules) User(dn string) (string, error) {
	for _, r := range rules {
		match := r.pattern.FindStringSubmatchIndex(dn)
		if match == nil {
			continue
		}
		switch name := string(r.pattern.ExpandString(nil, r.template, dn, match)); {
		case name == "":
			return "", fmt.Errorf("the subject %.200q gives an empty name", dn)
		case r.letters == "L":
			return strings.ToLower(name), nil
		case r.letters == "U":
			return strings.ToUpper(name), nil
		default:
			return name, nil
		}
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %.200q", dn)
}
