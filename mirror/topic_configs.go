// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/acl"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

const (
	timestampType   = "message.timestamp.type"
	maxMessageBytes = "max.message.bytes"
)

type topicConfigs map[string]string

// A description holds the configs of a topic.
type description struct {
	own       topicConfigs // the configs set on the topic itself
	inherited topicConfigs // the configs that the topic inherits from its brokers' settings
	all       topicConfigs // all configs, including defaults
	err       error
}

func (d description) batchLimit() int {
	if n, err := strconv.Atoi(d.all[maxMessageBytes]); err == nil && n > 0 {
		return n
	}
	return 1_000_000
}

// describe fetches the configs of topics. It does not use kadm, which fails the whole request if permission for one
// topic is missing.
func (s *clusterClient) describe(ctx context.Context, topics []string) (map[string]description, error) {
	all := map[string]description{}
	for some := range slices.Chunk(topics, 500) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic})
			all[topic] = description{err: kerr.UnknownTopicOrPartition}
		}
		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return nil, fmt.Errorf("ask %s for configs: %w", s.alias, err)
		}
		for _, r := range resp.Resources {
			d := description{own: topicConfigs{}, inherited: topicConfigs{}, all: topicConfigs{}}
			if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
				d.err = fmt.Errorf("ask %s for the configs of %s: %w", s.alias, r.ResourceName, clientconfig.Needs("DESCRIBE_CONFIGS", err))
			}
			for _, c := range r.Configs {
				d.all[c.Name] = text(c.Value)
				switch {
				case c.Value == nil || c.Source == kmsg.ConfigSourceDefaultConfig:
				case c.Source == kmsg.ConfigSourceDynamicTopicConfig:
					d.own[c.Name] = *c.Value
				default:
					d.inherited[c.Name] = *c.Value
				}
			}
			all[r.ResourceName] = d
		}
	}
	return all, nil
}

// follows reports whether a topic config is copied. Configs that start with "mirror." are never copied, because
// Millrace's broker uses them to make a topic a mirror of another.
func (f *follower) follows(config string) bool {
	return f.configs.selects(config) && !strings.HasPrefix(config, "mirror.")
}

// wanted returns the configs that the copy of a topic should have.
func (f *follower) wanted(source description) topicConfigs {
	wanted := maps.Clone(source.own)
	for key, value := range source.inherited {
		if f.SourceDefaults || key == maxMessageBytes { // always copy the size limit: the copy must accept every record
			wanted[key] = value
		}
	}
	maps.DeleteFunc(wanted, func(key, _ string) bool { return !f.follows(key) })
	return wanted
}

// configure changes the configs of a topic's copy to the wanted values. It changes one config at a time, so that a
// rejected config does not block the others.
func (f *follower) configure(ctx context.Context, topic string, wanted topicConfigs, ours *description) (failures error) {
	before, known := f.seen[topic]
	f.seen[topic] = wanted
	switch {
	case f.NoConfigs && (!known || len(before) > 0 || f.limits[f.copyName(topic)] > 0):
		return nil // NoConfigs allows only the configs that createCopy had to leave out
	case f.mutual && !known:
		return nil
	case !f.mutual:
		// For a one-way copy, compare the wanted configs with the copy's actual ones. A topic that is mirrored in both
		// directions is compared with the source's previous configs instead, so that only changes are passed on.
		// Otherwise each flow would undo the changes that users make on its target.
		before = ours.own
	}
	name := f.copyName(topic)
	for _, key := range slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(wanted)), maps.Keys(before))))) {
		value, want := wanted[key]
		if old, had := before[key]; want == had && value == old || !f.follows(key) || !want && key == timestampType {
			continue
		}
		change := kadm.AlterConfig{Op: kadm.DeleteConfig, Name: key}
		if want {
			change = kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value}
		}
		resp, err := f.target.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{change}, name)
		if err == nil && len(resp) == 1 {
			err = explain(resp[0].Err, &resp[0].ErrMessage)
		}
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("change %s of %s on %s: %w", key, name, f.target.alias, err))
			continue
		}
		ours.all[key] = value
		f.log.Info("changed a config", "copy", name, "config", key, "value", value)
	}
	return failures
}

// copyACLs copies the literal ACLs of topics to their copies, as MirrorMaker 2 does: permission to WRITE is left out,
// and ALL becomes READ. It never removes an ACL.
func (f *follower) copyACLs(ctx context.Context, topics []string) error {
	theirs, err := f.source.topicACLs(ctx)
	if errors.Is(err, kerr.SecurityDisabled) || err == nil && len(theirs) == 0 {
		return nil
	}
	if err != nil {
		return err
	}
	ours, err := f.target.topicACLs(ctx)
	if err != nil {
		return err
	}
	has := map[acl.ACL]bool{}
	for _, a := range ours {
		has[a] = true
	}
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range theirs {
		allows := a.Permission == kmsg.ACLPermissionTypeAllow
		if _, copied := slices.BinarySearch(topics, a.Resource.Name); !copied || allows && a.Operation == acl.Operation(kmsg.ACLOperationWrite) {
			continue
		}
		if allows && a.Operation == acl.Operation(kmsg.ACLOperationAll) {
			a.Operation = acl.Operation(kmsg.ACLOperationRead)
		}
		if a.Resource.Name = f.copyName(a.Resource.Name); !has[a] {
			has[a], req.Creations = true, append(req.Creations, a.Creation())
		}
	}
	if len(req.Creations) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, f.target.client)
	for i := 0; err == nil && i < len(resp.Results); i++ {
		err = explain(kerr.ErrorForCode(resp.Results[i].ErrorCode), resp.Results[i].ErrorMessage)
	}
	if err != nil {
		return fmt.Errorf("create ACLs on %s: %w", f.target.alias, err)
	}
	f.log.Info("copied ACLs", "count", len(req.Creations))
	return nil
}

func (s *clusterClient) topicACLs(ctx context.Context) ([]acl.ACL, error) {
	filter := acl.Any()
	filter.Type, filter.Pattern = acl.Topic("").Type, acl.Literal
	resp, err := filter.Request().RequestWith(ctx, s.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s for its ACLs: %w", s.alias, err)
	}
	return acl.FromDescribed(resp.Resources), nil
}
