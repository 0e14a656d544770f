// SPDX-License-Identifier: Apache-2.0

package store_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/registry/internal/store"
)

func TestASlowRequestHoldsUpNoOtherAndKeepsItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		b, err := broker.Open(t.Context(), broker.Config{})
		check(err)
		defer b.Close()
		s, err := store.Open(t.Context(), store.Config{
			Client: []kgo.Opt{kgo.SeedBrokers(b.Bootstrap()...), kgo.Dialer(b.Dial)}, Topic: "_schemas", Timeout: time.Minute, Logger: slog.New(slog.DiscardHandler),
		})
		check(err)
		defer s.Close()
		do := func(decide func(*subjects.Change)) {
			_, err := s.Do(t.Context(), func(c *subjects.Change) error { decide(c); return nil })
			check(err)
		}
		name := subjects.ParseName("s", subjects.DefaultContext)
		first, second := subjects.Place{Name: name, Number: 1}, subjects.Place{Name: name, Number: 2}
		do(func(c *subjects.Change) {
			c.PutVersion(subjects.Version{Place: first, ID: 1, Content: subjects.Content{Schema: `"int"`}})
		})
		do(func(slow *subjects.Change) {
			do(func(c *subjects.Change) {
				c.PutVersion(subjects.Version{Place: second, ID: 2, Content: subjects.Content{Schema: `"long"`}})
				c.RemoveVersion(first)
				c.PutMode(name, "READONLY")
			})
			do(func(c *subjects.Change) {
				if names, versions := c.Size(); c.At(first) != nil || c.At(second) == nil || names != 1 || versions != 1 {
					t.Error("a later request does not see the change")
				}
			})
			if slow.At(first) == nil || slow.At(second) != nil || slow.Mode(name) != "" || slow.HighestID(name.Context) != 1 {
				t.Error("the state has changed under the slow request")
			}
		})
	})
}
