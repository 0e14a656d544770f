// SPDX-License-Identifier: Apache-2.0

package topic

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/millrace/millrace/internal/dsl/topicdef"
	"github.com/millrace/millrace/serde"
)

// A Pattern is a regular expression for topic names, with the serdes of the keys and values of all matching topics.
// Like a [Topic], it is immutable and cheap to copy.
type Pattern[K, V any] struct {
	expr    string
	re      *regexp.Regexp
	exprErr error
	of      Topic[K, V] // the serdes and the site of the declaration; it has no name
}

// Matching returns the pattern for all topics whose whole name matches expr, in the syntax of package regexp. For
// example, "orders-.*" matches "orders-eu", but not "old-orders-eu". It has the default serdes, as in [Of].
//
// Matching never fails. [Pattern.Err] reports any problem, and so does the check of a topology that uses the pattern.
func Matching[K, V any](expr string) Pattern[K, V] {
	p := Pattern[K, V]{expr: expr, of: Topic[K, V](topicdef.Erase(Of[K, V]("")).WithPC(topicdef.Caller()).Ref())}
	if expr == "" {
		p.exprErr = errors.New("it is empty")
		return p
	}
	if _, p.exprErr = regexp.Compile(expr); p.exprErr == nil { // compiled alone first: the added group could balance a stray parenthesis
		p.re, p.exprErr = regexp.Compile(`\A(?:` + expr + `)\z`)
	}
	return p
}

// Keys returns a copy of p that uses s for keys. See [Topic.Keys].
func (p Pattern[K, V]) Keys(s serde.Serde[K]) Pattern[K, V] {
	p.of = p.of.Keys(s)
	return p
}

// Values returns a copy of p that uses s for values.
func (p Pattern[K, V]) Values(s serde.Serde[V]) Pattern[K, V] {
	p.of = p.of.Values(s)
	return p
}

// String returns the regular expression as it was given.
func (p Pattern[K, V]) String() string { return p.expr }

// Matches reports whether the name of a topic matches. An invalid expression matches no name.
func (p Pattern[K, V]) Matches(name string) bool { return p.re != nil && p.re.MatchString(name) }

// Topic returns the topic with the given name and the serdes of p. Tests and clients use it to write to one of the
// matching topics.
func (p Pattern[K, V]) Topic(name string) Topic[K, V] {
	return Topic[K, V](topicdef.Erase(p.of).WithName(name).Ref())
}

// KeySerde returns the serde of the keys. It is not valid if Err reports a problem with the keys.
func (p Pattern[K, V]) KeySerde() serde.Serde[K] { return p.of.KeySerde() }

// ValueSerde returns the serde of the values. It is not valid if Err reports a problem with the values.
func (p Pattern[K, V]) ValueSerde() serde.Serde[V] { return p.of.ValueSerde() }

// Err returns all problems of the declaration as one error, or nil. Examples are an invalid expression, and a type that
// has no encoding.
func (p Pattern[K, V]) Err() error {
	var errs []error
	add := func(what string, err error) {
		if err != nil {
			errs = append(errs, fmt.Errorf("pattern %s%s: %w", strconv.Quote(p.expr), what, err))
		}
	}
	of := topicdef.Erase(p.of)
	add("", p.exprErr)
	add(": keys", of.KeyErr)
	add(": values", of.ValueErr)
	add("", of.Time.Invalid)
	return errors.Join(errs...)
}
