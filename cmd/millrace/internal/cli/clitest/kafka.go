// SPDX-License-Identifier: Apache-2.0

package clitest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// Both runs a test against Millrace's broker and against Apache Kafka. Topics and idle groups of earlier tests are
// deleted first.
func Both(t *testing.T, test func(t *testing.T, f *cli.Flags)) {
	t.Run("on this broker", func(t *testing.T) { test(t, Broker(t)) })
	t.Run("on Apache Kafka", func(t *testing.T) {
		testkit.OnlyLong(t)
		test(t, Kafka(t, kafkatest.Shared(t).Addr))
	})
}

// Kafka returns flags that connect to an Apache Kafka, whose topics and idle groups it deletes first.
func Kafka(t *testing.T, addr string) *cli.Flags {
	t.Helper()
	t.Setenv("MILLRACE_BROKERS", addr)
	f := &cli.Flags{Brokers: addr, Timeout: time.Minute}
	empty(t, f)
	return f
}

// empty deletes the topics and groups that other tests have left. It first waits until groups can be served, because
// Apache Kafka creates the offsets topic on the first group request.
func empty(t *testing.T, f *cli.Flags) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	err := f.Admin(ctx, func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
		for ctx.Err() == nil {
			if _, err := adm.FetchOffsets(ctx, "nobody"); err == nil {
				break
			}
		}
		groups, err := adm.ListGroups(ctx)
		if err != nil {
			return err
		}
		if _, err := adm.DeleteGroups(ctx, groups.Groups()...); err != nil {
			t.Logf("delete groups: %v", err) // one of them has members
		}
		topics, err := adm.ListTopics(ctx)
		if err != nil {
			return err
		}
		_, err = adm.DeleteTopics(ctx, topics.Names()...)
		return err
	})
	if err != nil {
		t.Fatalf("empty the cluster: %v", err)
	}
	Await(t, f, func(topics kadm.TopicDetails) bool { return len(topics) == 0 })
}

// Await waits until the function ok returns true for the cluster's topic list. Waiting is needed because an Apache
// Kafka broker shows a change only some time after its controller has made it.
func Await(t testing.TB, f *cli.Flags, ok func(topics kadm.TopicDetails) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	err := f.Admin(ctx, func(ctx context.Context, adm *kadm.Client, _ *kgo.Client) error {
		for {
			topics, err := adm.ListTopics(ctx)
			if err != nil || ok(topics) {
				return err
			}
		}
	})
	if err != nil {
		t.Fatalf("wait for topics: %v", err)
	}
}

// AwaitTopics waits until the cluster lists the newly created topics.
func AwaitTopics(t testing.TB, f *cli.Flags, names ...string) {
	t.Helper()
	Await(t, f, func(topics kadm.TopicDetails) bool {
		for _, name := range names {
			if d, there := topics[name]; !there || d.Err != nil || d.Partitions.Numbers() == nil {
				return false
			}
		}
		return true
	})
}
