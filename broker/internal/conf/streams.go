// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"cmp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// Streams holds the effective configs of a streams group (KIP-1071).
type Streams struct {
	SessionTimeout     time.Duration
	HeartbeatInterval  time.Duration
	InitialDelay       time.Duration
	AssignmentInterval time.Duration
	TaskOffsetInterval time.Duration
	MaxSize            int      // the maximum number of members
	Standbys           int      // standby tasks per stateful task
	Warmups            int      // warm-up tasks per group
	AcceptableLag      int64    // the lag, in records, up to which a task counts as caught up
	Tags               []string // the client tags by which standby tasks are placed
}

// ForStreams returns the effective configs of a streams group. The argument set holds the group's own overrides.
func (d *Defaults) ForStreams(set map[string]string) Streams {
	v := &values{Layers{Group: set, Defaults: d}, kmsg.ConfigResourceTypeGroupConfig}
	return Streams{
		SessionTimeout:     v.duration("streams.session.timeout.ms"),
		HeartbeatInterval:  v.duration("streams.heartbeat.interval.ms"),
		InitialDelay:       v.duration("streams.initial.rebalance.delay.ms"),
		AssignmentInterval: v.duration("streams.assignment.interval.ms"),
		TaskOffsetInterval: v.duration("streams.task.offset.interval.ms"),
		MaxSize:            int(d.Int("group.streams.max.size")),
		Standbys:           int(v.number("streams.num.standby.replicas")),
		Warmups:            int(v.number("streams.num.warmup.replicas")),
		AcceptableLag:      v.number("streams.acceptable.recovery.lag"),
		Tags:               Elements(v.string("streams.rack.aware.assignment.tags")),
	}
}

// CheckStreams returns an [ErrInvalid] if the broker does not allow a streams group to have the given overrides. The
// bounds apply to the group's own values, not to the broker's defaults.
func (d *Defaults) CheckStreams(set map[string]string) error {
	v := &values{Layers{Group: set, Defaults: d}, kmsg.ConfigResourceTypeGroupConfig}
	bound := func(name string) int64 { return d.Int("group.streams." + name) }
	within := func(name string, least, most int64) error {
		if _, own := set[name]; own && (v.number(name) < least || v.number(name) > most) {
			return refusal.New(ErrInvalid, "%s must be in the range %d to %d inclusive.", name, least, most)
		}
		return nil
	}
	atLeast := func(name string, least int64) error {
		if _, own := set[name]; own && v.number(name) < least {
			return refusal.New(ErrInvalid, "%s must be greater than or equal to %d", name, least)
		}
		return nil
	}
	atMost := func(name string, most int64) error {
		if _, own := set[name]; own && v.number(name) > most {
			return refusal.New(ErrInvalid, "%s must be less than or equal to %d", name, most)
		}
		return nil
	}
	err := cmp.Or(
		within("streams.session.timeout.ms", bound("min.session.timeout.ms"), bound("max.session.timeout.ms")),
		within("streams.heartbeat.interval.ms", bound("min.heartbeat.interval.ms"), bound("max.heartbeat.interval.ms")),
		within("streams.assignment.interval.ms", bound("min.assignment.interval.ms"), bound("max.assignment.interval.ms")),
		atLeast("streams.task.offset.interval.ms", bound("min.task.offset.interval.ms")),
		atMost("streams.num.standby.replicas", bound("max.standby.replicas")),
		atMost("streams.num.warmup.replicas", bound("max.warmup.replicas")),
	)
	if s := d.ForStreams(set); err == nil && s.HeartbeatInterval >= s.SessionTimeout {
		return refusal.New(ErrInvalid, "streams.session.timeout.ms (%d) must be greater than streams.heartbeat.interval.ms (%d).",
			s.SessionTimeout.Milliseconds(), s.HeartbeatInterval.Milliseconds())
	}
	return err
}

func checkTaskAssignor(name, value string) error {
	if value != "sticky" {
		return refusal.New(ErrInvalid, "%s '%s' is not a registered task assignor. Registered assignors are: [sticky].", name, value)
	}
	return nil
}

// checkClientTags bounds the tags that the assignor compares. Kafka Streams allows a client 5 tags of 20 characters.
func checkClientTags(name, value string) error {
	switch tags := slices.Sorted(slices.Values(Elements(value))); {
	case len(tags) > 16 || len(value) > 1000:
		return refusal.New(ErrInvalid, "%s takes at most 16 tags in 1000 bytes.", name)
	case slices.Contains(tags, ""):
		return refusal.New(ErrInvalid, "Configuration '%s' values must not be empty.", name)
	case len(slices.Compact(tags)) < len(tags):
		return refusal.New(ErrInvalid, "%s must not contain duplicate tag keys.", name)
	}
	return nil
}
