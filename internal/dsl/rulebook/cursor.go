// SPDX-License-Identifier: Apache-2.0

package rulebook

import (
	"math"

	"github.com/millrace/millrace/internal/statestore"
)

// A Cursor knows the versions that hold at one event time. It belongs to one goroutine.
type Cursor struct {
	book    *Book
	replace func(was, now string)

	spans       []span
	index       map[string]int // of spans, by name; nil before the first move
	from, until int64          // all spans contain these times
	changes     int64          // the changes before this offset are known
	newest      int64          // the latest time that the cursor has moved to
}

// A span is the time in which one version of a rule holds. The zero span contains no time.
type span struct {
	name        string
	source      string // see [Source.Encode]; empty if no version holds, or if the rule is off
	from, until int64
}

// Cursor returns a cursor at which no rule holds yet. When a rule's version changes, it calls replace with the two
// encoded sources. One is empty if there is no version.
func (b *Book) Cursor(replace func(was, now string)) *Cursor {
	return &Cursor{book: b, replace: replace, newest: -1}
}

// MoveTo moves the cursor forwards or backwards to an event time. It takes in all changes that the book has committed.
func (c *Cursor) MoveTo(at int64) (err error) {
	if at < c.from || at >= c.until || c.book.changes.Load() > c.changes {
		err = c.move(at)
	}
	c.newest = max(c.newest, at)
	return err
}

func (c *Cursor) move(at int64) error {
	read := c.readChanges
	if c.index == nil {
		read = c.readNames
	}
	if err := read(); err != nil {
		return err
	}
	from, until := int64(math.MinInt64), int64(math.MaxInt64)
	for i := range c.spans {
		s := &c.spans[i]
		if at < s.from || at >= s.until {
			if err := c.seek(s, at); err != nil {
				return err
			}
		}
		from, until = max(from, s.from), min(until, s.until)
	}
	c.from, c.until = from, until
	return nil
}

// readNames finds all rules. It notes the last change first, so that it misses none that is committed meanwhile.
func (c *Cursor) readNames() error {
	c.index = map[string]int{}
	err := c.book.scan(changeKey(0), changeKey(math.MaxInt64), statestore.Backward, func(_ string, last change) bool {
		c.changes = last.Offset + 1
		return false
	})
	if err != nil {
		return err
	}
	return c.book.entries(func(name string, e Entry) {
		if e.Latest != nil {
			c.forget(name)
		}
	})
}

// readChanges finds the rules that have changed.
func (c *Cursor) readChanges() error {
	if c.book.changes.Load() <= c.changes {
		return nil
	}
	return c.book.scan(changeKey(c.changes), changeKey(math.MaxInt64), statestore.Forward, func(_ string, next change) bool {
		c.changes = next.Offset + 1
		c.forget(next.Name)
		if next.From <= c.newest {
			c.book.Tally(next.Name).late(c.newest)
		}
		return true
	})
}

// forget makes the next move look a rule up.
func (c *Cursor) forget(name string) {
	i, ok := c.index[name]
	if !ok {
		i = len(c.spans)
		c.index[name], c.spans = i, append(c.spans, span{name: name})
	}
	c.spans[i].from, c.spans[i].until = 0, 0
}

// seek changes s to the span of its rule that contains a time.
func (c *Cursor) seek(s *span, at int64) error {
	holds, next, err := c.book.around(s.name, at)
	if err != nil {
		return err
	}
	was := s.source
	*s = span{name: s.name, from: math.MinInt64, until: math.MaxInt64}
	if next != nil {
		s.until = next.From
	}
	if holds != nil {
		s.from = holds.From
	}
	if holds != nil && holds.Pattern != "" {
		s.source = holds.Encode()
	}
	if s.source != was {
		c.replace(was, s.source)
	}
	return nil
}
