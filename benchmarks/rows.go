// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// measure runs a workload on all sides, which take turns after each repetition. It runs one cold and one warm
// repetition, and more as long as they are likely to end before until.
func (b *bench) measure(ctx context.Context, w workload, until time.Time, r *report) (err error) {
	for _, n := range b.nodes {
		if err := fill(ctx, n.addr, w); err != nil {
			return err
		}
	}
	var all []*contender
	defer func() {
		for _, c := range all {
			err = errors.Join(err, c.close())
		}
	}()
	for _, s := range b.sidesFor(w) {
		c, err := b.startContender(ctx, w, s)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	want, least := expected(w), 2
	if w.query != nil { // with this many operators, the JVM is still compiling in the second repetition
		least = 3
	}
	for rep, took := 0, time.Duration(0); rep <= b.warm && (rep < least || time.Now().Add(took).Before(until)); rep++ {
		begin := time.Now()
		for i, c := range all {
			id := fmt.Sprintf("%s-%d-%d-%d", w.topology, b.runs, i, rep)
			if err := c.repetitionWithBallast(ctx, w, id); err != nil {
				return err
			}
			b.logf("%s", progress(w, c, rep))
			if rep == 0 {
				if want, err = c.check(ctx, w, id, want); err != nil {
					return err
				}
			}
			if err := c.remove(ctx, id); err != nil {
				return err
			}
		}
		took = time.Since(begin)
	}
	r.add(w, all)
	return nil
}

// check compares the output of a first repetition with want, and returns the outcomes expected of the remaining sides.
// If want is nil, this side's output becomes the reference.
func (c *contender) check(ctx context.Context, w workload, id string, want map[string]outcome) (map[string]outcome, error) {
	got, err := c.outcomes(ctx, w, id)
	if err != nil {
		return nil, err
	}
	if len(got) == 0 {
		return nil, fmt.Errorf("%s has no output", c.side)
	}
	if want == nil {
		return got, nil
	}
	if differ := difference(got, want); differ != "" {
		return nil, fmt.Errorf("the outputs of %s are others than expected: %s", c.side, differ)
	}
	return want, nil
}

// remove deletes the topics that a repetition made.
func (c *contender) remove(ctx context.Context, id string) error {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client) // kadm's list may be seconds old
	if err != nil {
		return fmt.Errorf("list topics: %w", err)
	}
	var own []string
	for _, t := range all.Topics {
		if name := *t.Topic; name == id || strings.HasPrefix(name, id+"-") {
			own = append(own, name)
		}
	}
	deleted, err := c.adm.DeleteTopics(ctx, own...)
	if err := errors.Join(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete the topics of %s: %w", id, err)
	}
	return os.RemoveAll(filepath.Join(c.data, id))
}

func progress(w workload, c *contender, rep int) string {
	s := c.samples[len(c.samples)-1]
	kind := "warm"
	if rep == 0 {
		kind = "cold"
	}
	return fmt.Sprintf("%s: %s, %s: %.2f us a record (%.2f + broker %.2f), %.0f records/s", w.name, c.side, kind,
		s.perRecord(s.app+s.broker), s.perRecord(s.app), s.perRecord(s.broker), s.rate)
}
