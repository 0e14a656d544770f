// SPDX-License-Identifier: Apache-2.0

package site

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// User may write the topics that begin with "billing-", except for Denied.
	User, Password  = "billing", "a password for the tests"
	Allowed, Denied = "billing-invoices", "billing-audit"
	// Quota is the user's producer_byte_rate.
	Quota = 1_234_567

	// ShareGroup has accepted the records of Queue with even offsets, and released the others.
	ShareGroup, Queue = "workers", "jobs"
	// Jobs is the number of records in Queue.
	Jobs = 6

	// Mirrored is a mirror topic of the single broker, with one record. Its source is gone.
	Mirrored = "mirrored"
)

// Fill stores a user with ACLs and a quota, schemas, and connectors with their offsets. What it starts keeps running.
func (s *Site) Fill(ctx context.Context) error {
	forever := map[string]*string{"retention.ms": kadm.StringPtr("-1")}
	created, err := s.Admin.CreateTopics(ctx, 1, -1, forever, Allowed, Denied, Queue, "numbers")
	if err := errors.Join(err, created.Error()); err != nil {
		return err
	}
	return errors.Join(s.addUser(ctx), s.addSchemas(ctx), s.addConnectors(ctx))
}

func (s *Site) addUser(ctx context.Context) error {
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		users, err := s.Admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: User, Mechanism: mechanism, Iterations: 4096, Password: Password}})
		if err := errors.Join(err, users.Error()); err != nil {
			return err
		}
	}
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:" + User).Topics("billing-").ResourcePatternType(kadm.ACLPatternPrefixed),
		kadm.NewACLs().Deny("User:" + User).Topics(Denied).ResourcePatternType(kadm.ACLPatternLiteral),
	} {
		created, err := s.Admin.CreateACLs(ctx, acl.Operations(kadm.OpWrite))
		if err != nil {
			return err
		}
		if err := created[0].Err; err != nil {
			return err
		}
	}
	altered, err := s.Admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr(User)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: Quota}},
	}})
	if err != nil {
		return err
	}
	return altered[0].Err
}

func (s *Site) addSchemas(ctx context.Context) error {
	r, err := s.Registry(ctx)
	if err != nil {
		return err
	}
	if status, text := Call(ctx, r, http.MethodPut, "/config/orders", `{"compatibility":"FULL"}`); status != http.StatusOK {
		return fmt.Errorf("set the compatibility level: %s", text)
	}
	for _, schema := range Schemas {
		if status, text := Call(ctx, r, http.MethodPost, "/subjects/"+schema.Subject+"/versions", schema.Request); status != http.StatusOK {
			return fmt.Errorf("register a schema of %s: %s", schema.Subject, text)
		}
	}
	return nil
}

func (s *Site) addConnectors(ctx context.Context) error {
	w, err := s.Worker(ctx)
	if err != nil {
		return err
	}
	for name, config := range Connectors {
		if _, err := w.Put(ctx, name, config); err != nil {
			return err
		}
	}
	_, err = Written(ctx, Numbers)
	return err
}

// FillQueue has a share group finish every other job. Share groups need a single broker.
func (s *Site) FillQueue(ctx context.Context) error {
	var start kadm.Offsets
	start.Add(kadm.Offset{Topic: Queue})
	if _, err := s.Admin.AlterShareGroupOffsets(ctx, ShareGroup, start); err != nil {
		return err
	}
	var jobs []*kgo.Record
	for i := range Jobs {
		jobs = append(jobs, &kgo.Record{Topic: Queue, Value: fmt.Append(nil, i)})
	}
	if err := s.Client.ProduceSync(ctx, jobs...).FirstErr(); err != nil {
		return err
	}
	member, err := kgo.NewClient(s.Options(kgo.ShareGroup(ShareGroup), kgo.ConsumeTopics(Queue))...)
	if err != nil {
		return err
	}
	defer member.Close()
	fetches := member.PollFetches(ctx)
	if n := fetches.NumRecords(); n != Jobs {
		return fmt.Errorf("the share group got %d jobs: %w", n, fetches.Err())
	}
	for _, job := range fetches.Records() {
		job.Ack([]kgo.AckStatus{kgo.AckAccept, kgo.AckRelease}[job.Offset%2])
	}
	return member.FlushAcks(ctx)
}
