// SPDX-License-Identifier: Apache-2.0

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/topics"
	"github.com/millrace/millrace/broker/mirrors"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

type configs = []kmsg.DescribeConfigsResponseResourceConfig

// A pollResult is the result of syncing topics with the source.
type pollResult struct {
	current map[string]*topics.Topic // the mirror topics whose partitions and configs match the source
	mutual  bool                     // the source mirrors topics of this cluster
}

// watchSource polls the source's topics, ACLs and groups, as long as this broker is the one that leads the mirroring.
// When a topic is waiting for its promotion to an ordinary topic and has copied all records, watchSource polls once
// more and then starts the promotion.
func (m *Manager) watchSource(ctx context.Context) {
	var last time.Time
	repeat(ctx, func() {
		if !m.cfg.Leads() {
			m.notePoll(nil)
			return
		}
		if time.Since(last) < min(retryPause, m.cfg.Interval) {
			return
		}
		call, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		drained := m.doneWith(call, mirrors.Draining)
		if len(drained) == 0 && time.Since(last) < m.cfg.Interval {
			return
		}
		if err := m.followAll(call, drained); ctx.Err() == nil {
			m.notePoll(err)
		}
		last = time.Now()
	})
}

func (m *Manager) followAll(ctx context.Context, drained []mirrors.Topic) error {
	l, err := m.followTopics(ctx)
	if err != nil || len(l.current) == 0 {
		return err
	}
	if err := errors.Join(m.followACLs(ctx, l), m.followGroups(ctx, l)); err != nil {
		return err
	}
	for _, d := range drained {
		if t := l.current[d.Name]; t != nil && len(t.Partitions()) == len(d.Partitions) {
			err = errors.Join(err, m.change(ctx, t, is(mirrors.Draining), func(set map[string]string) {
				set[mirrors.StateConfig] = string(mirrors.Promoting)
			}))
		}
	}
	return err
}

// notePoll stores the outcome of a poll of the source, and logs when it changes.
func (m *Manager) notePoll(err error) {
	pollErr := ""
	if err != nil {
		pollErr = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	m.mu.Lock()
	before := m.pollErr
	m.pollErr = pollErr
	m.mu.Unlock()
	if err != nil && pollErr != before {
		m.log.Warn("the mirror can't follow the source's topics, ACLs or groups", "err", pollErr)
	} else if err == nil && before != "" && m.cfg.Leads() {
		m.log.Info("the mirror follows the source's topics, ACLs and groups again")
	}
}

// followTopics gives each selected topic of the source a mirror topic with its partitions and configs.
func (m *Manager) followTopics(ctx context.Context) (pollResult, error) {
	source, err := m.lookUp(ctx, nil)
	if err != nil {
		return pollResult{}, err
	}
	var wanted []string
	for name, t := range source.topics {
		if !t.IsInternal && !strings.HasPrefix(name, "__") && (m.cfg.SelectTopics.MatchString(name) || m.cfg.Topics.Named(name) != nil) {
			wanted = append(wanted, name)
		}
	}
	slices.Sort(wanted)
	described, err := m.describe(ctx, wanted)
	if err != nil {
		return pollResult{}, err
	}
	l, errs := pollResult{current: make(map[string]*topics.Topic)}, make(map[string]string)
	for _, d := range described {
		if slices.ContainsFunc(d.Configs, m.namesThisCluster) {
			l.mutual = true
			continue
		}
		t, err := m.followTopic(ctx, source, &d)
		switch name := d.ResourceName; {
		case err != nil:
			if errs[name] = err.Error(); errs[name] != m.topicErrs[name] {
				m.log.Warn("a topic of the source is not mirrored, or not completely", "topic", name, "err", err)
			}
		case t != nil:
			l.current[name] = t
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.topicErrs = errs
	return l, nil
}

// namesThisCluster reports whether the config c of a source topic shows that the topic is itself a mirror of this
// cluster.
func (m *Manager) namesThisCluster(c kmsg.DescribeConfigsResponseResourceConfig) bool {
	return c.Name == mirrors.SourceConfig && c.Value != nil && strings.HasPrefix(*c.Value, m.cfg.Topics.ClusterID+"/")
}

// describe returns the configs of topics of the source.
func (m *Manager) describe(ctx context.Context, names []string) (all []kmsg.DescribeConfigsResponseResource, _ error) {
	const atOnce = 500
	for some := range slices.Chunk(names, atOnce) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		resp, err := req.RequestWith(ctx, m.source)
		if err != nil {
			return nil, fmt.Errorf("describe the source's topics: %w", err)
		}
		all = append(all, resp.Resources...)
	}
	return all, nil
}

var errNameTaken = errors.New("an ordinary topic with the same name exists here: it was promoted, or created by a client")

// followTopic creates or updates the mirror of a source topic. It returns nil if the topic is not to be copied.
func (m *Manager) followTopic(ctx context.Context, source *catalog, d *kmsg.DescribeConfigsResponseResource) (*topics.Topic, error) {
	t, theirs := m.cfg.Topics.Named(d.ResourceName), source.topics[d.ResourceName]
	switch {
	case theirs == nil:
		return nil, nil
	case t != nil && !t.IsMirror() && m.cfg.SelectTopics.MatchString(t.Name):
		return nil, errNameTaken
	case t != nil && !t.Config().Mirror.Copies():
		return nil, nil
	case d.ErrorCode != 0:
		return nil, fmt.Errorf("describe its configs: %w", clientconfig.Needs("DESCRIBE_CONFIGS", kerr.ErrorForCode(d.ErrorCode)))
	case t == nil:
		return m.create(ctx, source.origin(theirs), theirs, d.Configs)
	}
	if _, err := source.sourceOf(t); err != nil {
		return nil, err
	}
	if n := len(theirs.Partitions); n > len(t.Partitions()) {
		if err := m.cfg.Topics.AddPartitions(ctx, t.Name, int32(n), nil); err != nil {
			return nil, err
		}
	}
	defaults := m.cfg.Topics.Configs.Defaults()
	if old := t.Config().Set; maps.Equal(old, defaults.Mirrored(old, d.Configs)) {
		return t, nil
	}
	return t, m.change(ctx, t, mirrors.State.Copies, func(set map[string]string) {
		next := defaults.Mirrored(set, d.Configs)
		clear(set)
		maps.Copy(set, next)
	})
}

func (m *Manager) create(ctx context.Context, origin string, theirs *kmsg.MetadataResponseTopic, described configs) (*topics.Topic, error) {
	if err := kerr.ErrorForCode(theirs.ErrorCode); err != nil {
		return nil, err
	}
	own := map[string]string{mirrors.StateConfig: string(mirrors.Following), mirrors.SourceConfig: origin}
	t, err := m.cfg.Topics.Create(ctx, topics.NewTopic{
		Name: *theirs.Topic, Partitions: int32(len(theirs.Partitions)), Configs: m.cfg.Topics.Configs.Defaults().Mirrored(own, described),
	})
	if errors.Is(err, topics.ErrExists) { // another broker was faster
		return nil, nil
	}
	if err == nil {
		m.log.Info("mirror topic created", "topic", t.Name, "source", origin)
	}
	return t, err
}
