// SPDX-License-Identifier: Apache-2.0

package partitions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/app/bytesize"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
)

// Kafka's replication throttle (KIP-73) consists of a rate on each broker and, on each topic, the list of replicas that
// the rate applies to.
const (
	leaderRate       = "leader.replication.throttled.rate"
	followerRate     = "follower.replication.throttled.rate"
	leaderReplicas   = "leader.replication.throttled.replicas"
	followerReplicas = "follower.replication.throttled.replicas"

	maxConfigBytes = 1<<15 - 1 // maximum length of a config value in Apache Kafka
	minRate        = 1 << 10
)

// A rate is the flag --throttle, in bytes per second. 0 is no throttle.
type rate int64

func (r *rate) Type() string   { return "rate" }
func (r *rate) String() string { return strconv.FormatInt(int64(*r), 10) }

func (r *rate) Set(text string) error {
	n, err := bytesize.Parse(strings.TrimSuffix(text, "/s"))
	if err != nil || n < minRate || n >= 1<<62 {
		return errors.New("want bytes per second, 1KiB or more, such as 50MiB")
	}
	*r = rate(n)
	return nil
}

type configChange = kmsg.IncrementalAlterConfigsRequestResource

// changeOf returns a change that sets configs of a topic or broker. An empty value deletes the config.
func changeOf(kind kmsg.ConfigResourceType, resource any, values map[string]string) configChange {
	c := configChange{ResourceType: kind, ResourceName: fmt.Sprint(resource)}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete}
		if values[key] != "" {
			config.Op, config.Value = kmsg.IncrementalAlterConfigOpSet, new(values[key])
		}
		c.Configs = append(c.Configs, config)
	}
	return c
}

// alterConfigs applies changes. It ignores topics that have been deleted in the meantime.
func (s *session) alterConfigs(ctx context.Context, changes ...configChange) error {
	return s.step(ctx, func(ctx context.Context) error {
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: changes}).RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		var failures cli.Failures
		for _, r := range resp.Resources {
			if r.ErrorCode != kerr.UnknownTopicOrPartition.Code {
				failures.Add(strings.ToLower(r.ResourceType.String())+" "+cli.Clean(r.ResourceName), responseError(r.ErrorCode, r.ErrorMessage))
			}
		}
		return failures.Err()
	})
}

// responseError returns the error of a response, or nil.
func responseError(code int16, message *string) error {
	if message == nil {
		return kerr.ErrorForCode(code)
	}
	return cli.Explain(kerr.ErrorForCode(code), *message)
}

func rateOf(broker int32, value string) configChange {
	return changeOf(kmsg.ConfigResourceTypeBroker, broker, map[string]string{leaderRate: value, followerRate: value})
}

// rates returns the changes that set a rate on all live brokers, or remove it if value is "".
func rates(state *replicas.State, value string) (all []configChange) {
	for _, b := range state.Brokers {
		if !b.Fenced {
			all = append(all, rateOf(b.ID, value))
		}
	}
	return all
}

// setThrottle throttles the moves that are about to start, and the moves in progress.
func (s *session) setThrottle(ctx context.Context, state *replicas.State, moves []move, limit rate) error {
	moves = slices.Clone(moves)
	for _, p := range state.Where((*replicas.Partition).Moving) {
		moves = append(moves, move{Topic: p.Topic, Partition: p.Partition, From: p.Source(), To: p.Target()})
	}
	senders, receivers := map[string][]string{}, map[string][]string{}
	for _, m := range moves {
		added := replicas.Without(m.To, m.From...)
		if len(added) == 0 {
			continue
		}
		for _, id := range m.From {
			senders[m.Topic] = append(senders[m.Topic], fmt.Sprintf("%d:%d", m.Partition, id))
		}
		for _, id := range added {
			receivers[m.Topic] = append(receivers[m.Topic], fmt.Sprintf("%d:%d", m.Partition, id))
		}
	}
	if len(receivers) == 0 {
		return nil
	}
	changes := rates(state, limit.String())
	for topic := range receivers {
		s.throttled[topic] = true
		changes = append(changes, changeOf(kmsg.ConfigResourceTypeTopic, topic,
			map[string]string{leaderReplicas: replicaList(senders[topic]), followerReplicas: replicaList(receivers[topic])}))
	}
	if err := s.alterConfigs(ctx, changes...); err != nil {
		return fmt.Errorf("set the throttle: %w", err)
	}
	s.rate, s.unrated = limit, nil
	for _, b := range state.Brokers {
		if b.Fenced {
			s.unrated = append(s.unrated, b.ID)
			s.notef("broker %d is down: it gets the new rate if it returns while this command waits, and keeps its old one otherwise", b.ID)
		}
	}
	return nil
}

// throttleReturned sets the throttle rate on brokers that were down when it was first set, and are now back. If that
// fails for a broker, the next call retries.
func (s *session) throttleReturned(ctx context.Context, state *replicas.State) {
	s.unrated = slices.DeleteFunc(s.unrated, func(id int32) bool {
		b := state.Broker(id)
		return b != nil && !b.Fenced && s.alterConfigs(ctx, rateOf(id, s.rate.String())) == nil
	})
}

// replicaList returns the value of a throttled-replicas config. If the list is too long, it returns "*", which means
// all replicas of the topic.
func replicaList(all []string) string {
	slices.Sort(all)
	if list := strings.Join(slices.Compact(all), ","); len(list) <= maxConfigBytes {
		return list
	}
	return "*"
}

// removeThrottle deletes the throttle's configs from all topics and live brokers. A broker that is down keeps its rate,
// but the rate then applies to no replica.
func (s *session) removeThrottle(ctx context.Context, state *replicas.State) error {
	topics, err := s.throttledTopics(ctx, state)
	if err == nil {
		changes := rates(state, "")
		for _, topic := range topics {
			changes = append(changes, changeOf(kmsg.ConfigResourceTypeTopic, topic, map[string]string{leaderReplicas: "", followerReplicas: ""}))
		}
		err = s.alterConfigs(ctx, changes...)
	}
	if err != nil {
		return fmt.Errorf("remove the throttle: %w", err)
	}
	if len(topics) > 0 {
		s.printf("removed the throttle")
	}
	return nil
}

// removeIdleThrottle removes the throttle unless a move still needs it.
func (s *session) removeIdleThrottle(ctx context.Context) error {
	state, err := s.loadState(ctx)
	if err != nil || len(state.Where((*replicas.Partition).Moving)) > 0 {
		return err
	}
	return s.removeThrottle(ctx, state)
}

func (s *session) throttledTopics(ctx context.Context, state *replicas.State) (topics []string, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, p := range state.Where(func(p *replicas.Partition) bool { return p.Partition == 0 }) {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: p.Topic, ConfigNames: []string{leaderReplicas, followerReplicas},
		})
	}
	if len(req.Resources) == 0 {
		return nil, nil
	}
	err = s.step(ctx, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, s.client)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			// The responding broker may not know yet about a throttle that was set a moment ago.
			if s.throttled[r.ResourceName] || slices.ContainsFunc(r.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return c.Source == kmsg.ConfigSourceDynamicTopicConfig
			}) {
				topics = append(topics, r.ResourceName)
			}
		}
		return nil
	})
	return topics, err
}
