// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"context"
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

// TestClientsFindWhatTheReleaseKept has plain clients look at the logs, configs, groups
// and producers of the release's broker.
func TestClientsFindWhatTheReleaseKept(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	r := open(t, unpack(t, release, "pebble"))
	for _, l := range job.Logs {
		r.hasRecords(ctx, l)
		r.hasConfigs(ctx, l)
		r.knowsItsProducer(ctx, l)
	}
	for _, group := range []string{job.Classic, job.Consumer, job.Simple} {
		r.hasCommitted(ctx, group)
	}
	for _, group := range []string{job.Classic, job.Consumer} {
		r.goesOn(ctx, group)
	}
}

// hasRecords compares a log with what was written: all of it, or if it is compacted the
// last record of each key at least.
func (r *run) hasRecords(ctx context.Context, l job.Log) {
	r.t.Helper()
	records, err := r.Read(ctx, l.Name)
	if err != nil {
		r.t.Fatal(err)
	}
	text := func(all []*kgo.Record) []string {
		last := map[string]string{}
		var lines []string
		for _, rec := range all {
			line := fmt.Sprintf("%s=%q %s", rec.Key, rec.Value, rec.Headers[0].Value)
			if l.Configs["message.timestamp.type"] != "LogAppendTime" {
				line += rec.Timestamp.String()
			}
			last[string(rec.Key)] = line
			lines = append(lines, line)
		}
		if l.Configs["cleanup.policy"] == "delete" {
			return lines
		}
		lines = nil
		for i := range 37 {
			lines = append(lines, last[fmt.Sprint("key", i)])
		}
		return lines
	}
	if diff := cmp.Diff(text(l.Records()), text(records)); diff != "" {
		r.t.Errorf("%s (-written +read):\n%s", l.Name, diff)
	}
}

func (r *run) hasConfigs(ctx context.Context, l job.Log) {
	r.t.Helper()
	configs, err := r.Admin.DescribeTopicConfigs(ctx, l.Name)
	if err != nil {
		r.t.Fatal(err)
	}
	got := map[string]string{}
	for _, c := range configs[0].Configs {
		if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
			got[c.Key] = c.MaybeValue()
		}
	}
	if diff := cmp.Diff(l.Configs, got); diff != "" {
		r.t.Errorf("configs of %s (-want +got):\n%s", l.Name, diff)
	}
}

// knowsItsProducer sends the last batch of a log once more, as a producer does that has
// got no answer: it is not written again.
func (r *run) knowsItsProducer(ctx context.Context, l job.Log) {
	r.t.Helper()
	if l.Configs["message.timestamp.type"] == "LogAppendTime" {
		return // the stored batch is not what the producer sent
	}
	batch, end := r.lastBatch(ctx, l.Name)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 10_000
	topic := kmsg.NewProduceRequestTopic()
	part := kmsg.NewProduceRequestTopicPartition()
	part.Records = append(make([]byte, 8), batch[8:]...) // producers count from 0
	topic.Topic, topic.TopicID, topic.Partitions = l.Name, r.idOf(ctx, l.Name), append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, r.Client)
	if err != nil {
		r.t.Fatal(err)
	}
	got := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(got.ErrorCode); err != nil || got.BaseOffset != end-10 {
		r.t.Errorf("%s: a batch that is sent twice is answered with offset %d, %v; want %d", l.Name, got.BaseOffset, err, end-10)
	}
	if _, now := r.lastBatch(ctx, l.Name); now != end {
		r.t.Errorf("%s: a batch that was sent twice is written twice", l.Name)
	}
}

func (r *run) idOf(ctx context.Context, topic string) [16]byte {
	r.t.Helper()
	topics, err := r.Admin.ListTopics(ctx, topic)
	if err != nil {
		r.t.Fatal(err)
	}
	return topics[topic].ID
}

// lastBatch is the last batch of a log as it is stored, and the log's end.
func (r *run) lastBatch(ctx context.Context, topic string) (batch []byte, end int64) {
	r.t.Helper()
	ends, err := r.Admin.ListEndOffsets(ctx, topic)
	if err != nil {
		r.t.Fatal(err)
	}
	last, _ := ends.Lookup(topic, 0)
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.MaxWaitMillis = 1<<20, 100
	t := kmsg.NewFetchRequestTopic()
	t.Topic, t.TopicID = topic, r.idOf(ctx, topic)
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = last.Offset-1, 1<<20
	t.Partitions = append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, r.Client)
	if err != nil {
		r.t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0].RecordBatches, last.Offset
}

func (r *run) hasCommitted(ctx context.Context, group string) {
	r.t.Helper()
	groups, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, r.Client)
	if err != nil {
		r.t.Fatal(err)
	}
	kinds := map[string]string{job.Classic: "classic", job.Consumer: "consumer", job.Simple: "classic"}
	for _, g := range groups.Groups {
		if g.Group == group && g.GroupType != kinds[group] {
			r.t.Errorf("group %s is of type %q, want %q", group, g.GroupType, kinds[group])
		}
	}
	offsets, err := r.Admin.FetchOffsets(ctx, group)
	if err != nil {
		r.t.Fatal(err)
	}
	if got, _ := offsets.Lookup(job.Logs[0].Name, 0); got.At != job.Read || got.Metadata != job.Note {
		r.t.Errorf("group %s has committed %d with %q, want %d with %q", group, got.At, got.Metadata, job.Read, job.Note)
	}
}

// goesOn puts a member in the place of the one that was killed: it reads on from what is
// committed.
func (r *run) goesOn(ctx context.Context, group string) {
	r.t.Helper()
	if left, err := r.Admin.LeaveGroup(ctx, kadm.LeaveGroup(group).InstanceIDs("member")); err != nil || !left.Ok() {
		r.t.Fatalf("the member of group %s is not known: %v, %v", group, err, left)
	}
	member, err := r.Member(ctx, group)
	if err != nil {
		r.t.Fatal(err)
	}
	defer member.Close()
	fetches := member.PollRecords(ctx, 1)
	if records := fetches.Records(); len(records) != 1 || records[0].Offset != job.Read {
		r.t.Errorf("a member of group %s goes on with %v, %v; want offset %d", group, records, fetches.Errors(), job.Read)
	}
}
