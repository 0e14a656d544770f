// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/test/upgrade/testdata/30fd65b2/site"
	"github.com/millrace/millrace/test/upgrade/testdata/94ee7f8/job"
)

// TestBrokersAndServicesGoOnWhereTheReleaseWasKilled opens a single broker and a cluster
// of the release, with what its clients, its registry and its connectors have stored.
func TestBrokersAndServicesGoOnWhereTheReleaseWasKilled(t *testing.T) {
	for name, brokers := range map[string]int{"broker": 1, "cluster": 3} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			t.Chdir(unpack(t, secondRelease, name)) // the sink's path is relative
			s := openSite(ctx, t, brokers)
			clients := &run{Run: &job.Run{Broker: s.Brokers[0], Client: s.Client, Admin: s.Admin}, t: t}
			for _, l := range job.Logs {
				clients.hasRecords(ctx, l)
				clients.hasConfigs(ctx, l)
			}
			for _, group := range []string{job.Classic, job.Consumer, job.Simple} {
				clients.hasCommitted(ctx, group)
			}
			s.hasUser(ctx)
			s.hasQuota(ctx)
			s.hasSchemas(ctx)
			s.connectorsGoOn(ctx)
			if brokers == 1 {
				s.shareGroupGoesOn(ctx)
				s.hasMirrorTopic(ctx)
			}
		})
	}
}

// A siteRun is the release's brokers by today's code.
type siteRun struct {
	*site.Site
	t *testing.T
}

// openSite opens the brokers of the working directory, and waits until every partition has
// all of them in sync.
func openSite(ctx context.Context, t *testing.T, brokers int) siteRun {
	t.Helper()
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	s, err := site.Open(ctx, ".", brokers, broker.Mirror{}, log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	err = site.Await(ctx, func() error {
		topics, err := s.Admin.ListTopicsWithInternal(ctx)
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) != brokers {
				err = fmt.Errorf("%s:%d has the leader %d and the in-sync replicas %v", p.Topic, p.Partition, p.Leader, p.ISR)
			}
		})
		if err != nil {
			return err
		}
		// A new leader learns its high watermark from its followers.
		ends, err := s.Admin.ListEndOffsets(ctx)
		for _, l := range job.Logs {
			if end, _ := ends.Lookup(l.Name, 0); end.Offset != int64(len(l.Records())) {
				err = errors.Join(err, fmt.Errorf("%s ends at %d", l.Name, end.Offset))
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return siteRun{s, t}
}

// hasUser logs in and writes where the ACLs allow it, and where they do not.
func (s siteRun) hasUser(ctx context.Context) {
	s.t.Helper()
	login := scram.Auth{User: site.User, Pass: site.Password}
	for _, mechanism := range []sasl.Mechanism{login.AsSha256Mechanism(), login.AsSha512Mechanism()} {
		client, err := kgo.NewClient(s.Options(kgo.SeedBrokers(s.Brokers[0].Endpoints()[0].Advertise), kgo.Dialer(s.Dial), kgo.SASL(mechanism))...)
		if err != nil {
			s.t.Fatal(err)
		}
		for topic, want := range map[string]error{
			site.Allowed: nil, site.Denied: kerr.TopicAuthorizationFailed, job.Logs[0].Name: kerr.TopicAuthorizationFailed,
		} {
			if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr(); !errors.Is(err, want) {
				s.t.Errorf("with %s, a write to %s gives %v, want %v", mechanism.Name(), topic, err, want)
			}
		}
		client.Close()
	}
}

func (s siteRun) hasQuota(ctx context.Context) {
	s.t.Helper()
	quotas, err := s.Admin.DescribeClientQuotas(ctx, false, nil)
	want := kadm.ClientQuotaValues{{Key: "producer_byte_rate", Value: site.Quota}}
	if err != nil || len(quotas) != 1 || quotas[0].Entity.String() != "{user="+site.User+"}" || !slices.Equal(quotas[0].Values, want) {
		s.t.Errorf("the quotas are %v, %v; want %v for user %s", quotas, err, want, site.User)
	}
}

// hasSchemas looks up each schema, and registers further versions.
func (s siteRun) hasSchemas(ctx context.Context) {
	s.t.Helper()
	r, err := s.Registry(ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	defer r.Close()
	post := func(path, request, want string) {
		s.t.Helper()
		if _, got := site.Call(ctx, r, http.MethodPost, path, request); !strings.Contains(got, want) {
			s.t.Errorf("POST %s %s gives %s, want %s in it", path, request, got, want)
		}
	}
	for i, schema := range site.Schemas {
		post("/subjects/"+schema.Subject, schema.Request, fmt.Sprint(`"id":`, i+1))
	}
	// The default level, BACKWARD, would accept the wider type.
	post("/subjects/orders/versions", site.Order(`,{"name":"cents","type":"double","default":0}`), `"error_code":409`)
	post("/subjects/orders/versions", site.Order(`,{"name":"note","type":"string","default":""}`), fmt.Sprint(`"id":`, len(site.Schemas)+1))
}

// connectorsGoOn has the source count on from its position, and the sink append to its file.
func (s siteRun) connectorsGoOn(ctx context.Context) {
	s.t.Helper()
	w, err := s.Worker(ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	defer w.Close()
	want := strings.Fields("1 2 3 4 5 6 7 8 9 10")
	if got, err := site.Written(ctx, 2*site.Numbers); err != nil || !slices.Equal(got, want) {
		s.t.Errorf("the sink's file has %v, %v; want %v", got, err, want)
	}
}

// shareGroupGoesOn expects the jobs that were released, and none that was accepted.
func (s siteRun) shareGroupGoesOn(ctx context.Context) {
	s.t.Helper()
	member, err := kgo.NewClient(s.Options(kgo.ShareGroup(site.ShareGroup), kgo.ConsumeTopics(site.Queue))...)
	if err != nil {
		s.t.Fatal(err)
	}
	defer member.Close()
	var got []int64
	for len(got) < site.Jobs/2 && ctx.Err() == nil {
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, r.Offset) })
	}
	if slices.Sort(got); !slices.Equal(got, []int64{1, 3, 5}) {
		s.t.Errorf("the share group gets the offsets %v, want 1, 3 and 5", got)
	}
}

func (s siteRun) hasMirrorTopic(ctx context.Context) {
	s.t.Helper()
	topics, err := mirrors.List(ctx, s.Client)
	if err != nil || len(topics) != 1 || topics[0].Name != site.Mirrored || topics[0].State != mirrors.Following {
		s.t.Errorf("the mirror topics are %+v, %v; want %s, following", topics, err, site.Mirrored)
	}
	records, err := (&job.Run{Broker: s.Brokers[0], Admin: s.Admin}).Read(ctx, site.Mirrored)
	if err != nil || len(records) != 1 {
		s.t.Errorf("the mirror topic has %d records, %v; want 1", len(records), err)
	}
}
