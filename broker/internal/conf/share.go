// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// A Share holds the effective configs of a share group (KIP-932).
type Share struct {
	SessionTimeout    time.Duration
	HeartbeatInterval time.Duration
	MaxSize           int // members

	LockDuration  time.Duration
	DeliveryLimit int16
	MaxLocks      int64 // the maximum number of records in flight per partition
	Renew         bool
	Committed     bool // share.isolation.level is read_committed
	// Rewind is share.auto.offset.reset. It is Latest, Earliest, or how far back in time the group starts reading.
	Rewind time.Duration

	DeadLetterTopic string // "" if there is none
	CopyRecords     bool   // copy keys and values into dead letters
}

// The special values of [Share.Rewind].
const (
	Latest   time.Duration = -1
	Earliest time.Duration = -2
)

// ForShare returns the effective configs of a share group. The argument set holds the group's own overrides.
func (d *Defaults) ForShare(set map[string]string) *Share {
	v := &values{Layers{Group: set, Defaults: d}, kmsg.ConfigResourceTypeGroupConfig}
	rewind, _ := parseRewind(v.string("share.auto.offset.reset"))
	return &Share{
		SessionTimeout:    v.duration("share.session.timeout.ms"),
		HeartbeatInterval: v.duration("share.heartbeat.interval.ms"),
		MaxSize:           int(d.Int("group.share.max.size")),
		LockDuration:      v.duration("share.record.lock.duration.ms"),
		DeliveryLimit:     int16(v.number("share.delivery.count.limit")),
		MaxLocks:          v.number("share.partition.max.record.locks"),
		Renew:             strings.EqualFold(v.string("share.renew.acknowledge.enable"), "true"),
		Committed:         v.string("share.isolation.level") == "read_committed",
		Rewind:            rewind,
		DeadLetterTopic:   v.string("errors.deadletterqueue.topic.name"),
		CopyRecords:       strings.EqualFold(v.string("errors.deadletterqueue.copy.record.enable"), "true"),
	}
}

// CheckShare returns an [ErrInvalid] if the broker does not allow a share group to have the given overrides.
func (d *Defaults) CheckShare(set map[string]string) error {
	v := &values{Layers{Group: set, Defaults: d}, kmsg.ConfigResourceTypeGroupConfig}
	for _, name := range []string{"delivery.count.limit", "heartbeat.interval.ms", "partition.max.record.locks", "record.lock.duration.ms", "session.timeout.ms"} {
		n, least, most := v.number("share."+name), d.Int("group.share.min."+name), d.Int("group.share.max."+name)
		if _, own := set["share."+name]; own && (n < least || n > most) {
			return refusal.New(ErrInvalid, "share.%s must be in the range %d to %d inclusive.", name, least, most)
		}
	}
	reset := v.string("share.auto.offset.reset")
	if _, ok := parseRewind(reset); !ok {
		return refusal.New(ErrInvalid, "Invalid value %[1]s for configuration %[2]s: Invalid value `%[1]s` for configuration %[2]s. "+
			"The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'.", reset, "share.auto.offset.reset")
	}
	s := d.ForShare(set)
	if s.HeartbeatInterval >= s.SessionTimeout {
		return fmt.Errorf("%w: share.heartbeat.interval.ms (%d) must be less than share.session.timeout.ms (%d)", ErrInvalid,
			s.HeartbeatInterval.Milliseconds(), s.SessionTimeout.Milliseconds())
	}
	if strings.HasPrefix(s.DeadLetterTopic, "__") {
		return refusal.New(ErrInvalid, "errors.deadletterqueue.topic.name: DLQ topic name must not start with '__'")
	}
	return nil
}

// byDuration matches a duration of ISO 8601 without years, months and weeks.
var byDuration = regexp.MustCompile(`^by_duration:(?i)P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:[.,]\d{0,9})?)S)?)?$`)

// parseRewind parses a value of share.auto.offset.reset. It returns Latest and false for an invalid value.
func parseRewind(s string) (_ time.Duration, ok bool) {
	if s == "earliest" {
		return Earliest, true
	}
	m := byDuration.FindStringSubmatch(s)
	if m == nil || strings.ContainsAny(s[len(s)-1:], "PpTt") {
		return Latest, s == "latest"
	}
	var sum float64
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(strings.Replace(m[i+1], ",", ".", 1), 64) // 0 for a part that is left out
		sum += n * float64(unit)
	}
	if sum >= math.MaxInt64 {
		return Earliest, true
	}
	return time.Duration(sum), true
}
