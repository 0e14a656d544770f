// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// A Group holds the effective configs of a consumer group (KIP-848).
type Group struct {
	SessionTimeout    time.Duration
	HeartbeatInterval time.Duration
}

const (
	sessionTimeout    = "consumer.session.timeout.ms"
	heartbeatInterval = "consumer.heartbeat.interval.ms"
)

// ForGroup returns the effective configs of a group. The argument set holds the group's own overrides.
func (d *Defaults) ForGroup(set map[string]string) Group {
	v := &values{Layers{Group: set, Defaults: d}, kmsg.ConfigResourceTypeGroupConfig}
	return Group{SessionTimeout: v.duration(sessionTimeout), HeartbeatInterval: v.duration(heartbeatInterval)}
}

// CheckGroup returns an [ErrInvalid] if the broker does not allow a group to have the given overrides.
func (d *Defaults) CheckGroup(set map[string]string) error {
	g, broker := d.ForGroup(set), &values{Layers{Defaults: d}, kmsg.ConfigResourceTypeBroker}
	for _, b := range []struct {
		name        string
		value       time.Duration
		least, most string // the broker options that hold the bounds
	}{
		{sessionTimeout, g.SessionTimeout, "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
		{heartbeatInterval, g.HeartbeatInterval, "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	} {
		if least, most := broker.duration(b.least), broker.duration(b.most); b.value < least || b.value > most {
			return refusal.New(ErrInvalid, "%s must be in the range %d to %d inclusive.", b.name, least.Milliseconds(), most.Milliseconds())
		}
	}
	if g.HeartbeatInterval >= g.SessionTimeout {
		return fmt.Errorf("%w: %s (%d) must be less than %s (%d)", ErrInvalid,
			heartbeatInterval, g.HeartbeatInterval.Milliseconds(), sessionTimeout, g.SessionTimeout.Milliseconds())
	}
	return errors.Join(d.CheckStreams(set), d.CheckShare(set))
}
