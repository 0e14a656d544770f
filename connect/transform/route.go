// SPDX-License-Identifier: Apache-2.0

package transform

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
)

type regexRouter struct {
	Regex       string `connect:"regex,required" doc:"A regular expression that the whole topic must match."`
	Replacement string `connect:"replacement,required" doc:"The new topic, with $1 or ${name} for a group."`
}

// maxTopics limits the size of a router's cache.
const maxTopics = 10_000

func (t regexRouter) Step() (connect.Step, error) {
	whole, err := compileWhole("regex", t.Regex)
	if err != nil {
		return nil, err
	}
	template, err := javaReplacement(whole, t.Replacement)
	if err != nil {
		return nil, fmt.Errorf("replacement: %w", err)
	}
	known := map[string]string{}
	return func(r *connect.Record) (bool, error) {
		to, ok := known[r.Topic]
		if !ok {
			if len(known) >= maxTopics {
				clear(known)
			}
			to = whole.ReplaceAllString(r.Topic, template)
			known[r.Topic] = to
		}
		r.Topic = to
		return true, nil
	}, nil
}

func compileWhole(option, pattern string) (*regexp.Regexp, error) {
	// Compile the pattern alone first. That rejects a pattern such as ")(", which the wrapping group would make valid,
	// and keeps the wrapping out of the error message.
	_, err := regexp.Compile(pattern)
	var whole *regexp.Regexp
	if err == nil {
		whole, err = regexp.Compile(`^(?:` + pattern + `)$`)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w (the syntax is RE2, without lookaround and backreferences)", option, err)
	}
	return whole, nil
}

// javaReplacement translates a replacement string of Java's Matcher into a Go regexp template. The two differ: Java
// reads "$1_x" as group 1 followed by "_x", while Go reads it as the group named "1_x".
func javaReplacement(re *regexp.Regexp, text string) (string, error) {
	var out strings.Builder
	for text != "" {
		c := text[0]
		switch text = text[1:]; {
		case c == '$':
			group, rest := javaGroup(re, text)
			if group < 0 {
				return "", fmt.Errorf("%q names no group of the regular expression", "$"+text)
			}
			fmt.Fprintf(&out, "${%d}", group)
			text = rest
		case c != '\\':
			out.WriteByte(c)
		case text == "":
			return "", errors.New("it ends with a backslash")
		default:
			out.WriteString(strings.ReplaceAll(text[:1], "$", "$$"))
			text = text[1:]
		}
	}
	return out.String(), nil
}

// javaGroup parses the text after a dollar sign: a name in braces, or the longest run of digits that is a valid group
// number. It returns -1 if there is neither.
func javaGroup(re *regexp.Regexp, text string) (group int, rest string) {
	if inner, ok := strings.CutPrefix(text, "{"); ok {
		if name, rest, closed := strings.Cut(inner, "}"); closed {
			return re.SubexpIndex(name), rest
		}
	}
	for group = -1; text != "" && text[0] >= '0' && text[0] <= '9'; text = text[1:] {
		next := 10*max(group, 0) + int(text[0]-'0')
		if next > re.NumSubexp() {
			break
		}
		group = next
	}
	return group, text
}

type timestampRouter struct {
	Topic  string `connect:"topic.format" default:"${topic}-${timestamp}" doc:"The new topic, with ${topic} and ${timestamp}."`
	Format string `connect:"timestamp.format" default:"yyyyMMdd" doc:"A pattern of Java's SimpleDateFormat, in UTC."`
}

func (t timestampRouter) Step() (connect.Step, error) {
	pattern, err := parsePattern(t.Format)
	if err != nil {
		return nil, fmt.Errorf("timestamp.format: %w", err)
	}
	var stamp []byte
	var last struct{ topic, stamp, result string }
	return func(r *connect.Record) (bool, error) {
		stamp = pattern.appendTime(stamp[:0], time.UnixMilli(timestampOf(r)))
		if last.result == "" || last.topic != r.Topic || last.stamp != string(stamp) {
			last.topic, last.stamp = r.Topic, string(stamp)
			last.result = strings.ReplaceAll(strings.ReplaceAll(t.Topic, "${topic}", last.topic), "${timestamp}", last.stamp)
		}
		r.Topic = last.result
		return true, nil
	}, nil
}
