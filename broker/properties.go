// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/conf"
)

// ErrUnknownProperty means that the broker does not support a config with the given name.
var ErrUnknownProperty = errors.New("unknown broker config")

// Set sets a config by its name in Apache Kafka's server.properties. If the comment of a field of [Config] mentions the
// name, Set sets that field. Some configs have no field, such as log.retention.ms. Set stores those separately, and
// DescribeConfigs reports them as static broker configs. The configs of [Cluster] are accepted once its Peers are set.
//
// An unsupported name returns [ErrUnknownProperty]. If the name is a Kafka config that is safe to ignore, the error is
// also [ErrIgnoredProperty]. An invalid value returns another error. After an error, c is unchanged.
func (c *Config) Set(name, value string) error {
	value = strings.TrimSpace(value)
	if known, err := c.setSecurity(name, value); known {
		return err
	}
	known := properties()
	if c.Cluster.enabled() {
		maps.Copy(known, clusterProperties())
	}
	if set, ok := known[name]; ok {
		if err := set(c, value); err != nil {
			return fmt.Errorf("%s=%.100s: %w", name, value, err)
		}
		return nil
	}
	o, err := conf.Find(kmsg.ConfigResourceTypeBroker, name)
	if err != nil || isUnsupported(name) {
		return notSettable(name, value)
	}
	if o.Inert {
		return fmt.Errorf("%w: %s", ErrIgnoredProperty, name)
	}
	if err := o.Check(name, value); err != nil {
		return err
	}
	c.topicDefaults = conf.With(c.topicDefaults, name, &value)
	return nil
}

// A property parses a value and sets one field of c.
type property func(c *Config, value string) error

// properties returns the configs that set a field, and their variants in other units. It is a function because some
// entries refer to [Config.Set], so a variable would have an initialization cycle.
func properties() map[string]property {
	return map[string]property{
		"log.dir":   setDir,
		"log.dirs":  setDir,
		"node.id":   number(func(c *Config) *int32 { return &c.NodeID }),
		"broker.id": number(func(c *Config) *int32 { return &c.NodeID }),

		"authorizer.class.name":          setAuthorizer,
		"super.users":                    setSuperUsers,
		"allow.everyone.if.no.acl.found": boolean(func(c *Config) *bool { return &c.AllowEveryoneIfNoACL }),

		"auto.create.topics.enable": boolean(func(c *Config) *bool { return &c.AutoCreateTopics }),
		"num.partitions":            number(func(c *Config) *int32 { return &c.NumPartitions }),
		"log.segment.bytes":         number(func(c *Config) *int64 { return &c.SegmentBytes }),
		"log.roll.ms":               inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.SegmentAge }),
		"log.roll.hours":            inUnits(time.Hour, func(c *Config) *time.Duration { return &c.SegmentAge }),
		"log.retention.hours":       retention(time.Hour),
		"log.retention.minutes":     retention(time.Minute),
		"message.max.bytes":         number(func(c *Config) *int { return &c.MessageMaxBytes }),
		"fetch.max.bytes":           number(func(c *Config) *int { return &c.FetchMaxBytes }),
		"producer.id.expiration.ms": inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ProducerExpiry }),

		"max.incremental.fetch.session.cache.slots": number(func(c *Config) *int { return &c.FetchSessions }),
		"socket.request.max.bytes":                  number(func(c *Config) *int { return &c.RequestMaxBytes }),
		"queued.max.request.bytes":                  number(func(c *Config) *int64 { return &c.RequestMemory }),
		"connection.failed.authentication.delay.ms": setFailedLoginDelay,
		"connections.max.idle.ms":                   inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.IdleTimeout }),
		"max.connections":                           number(func(c *Config) *int { return &c.MaxConnections }),

		"offsets.topic.num.partitions":         number(func(c *Config) *int32 { return &c.OffsetsPartitions }),
		"transaction.state.log.num.partitions": number(func(c *Config) *int32 { return &c.TransactionPartitions }),
		"transaction.max.timeout.ms":           inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.TransactionMaxTimeout }),
		"transactional.id.expiration.ms":       inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.TransactionalIDExpiration }),

		"offsets.retention.minutes":        inUnits(time.Minute, func(c *Config) *time.Duration { return &c.OffsetsRetention }),
		"offset.metadata.max.bytes":        number(func(c *Config) *int { return &c.OffsetMetadataMaxBytes }),
		"group.initial.rebalance.delay.ms": setRebalanceDelay,
		"group.min.session.timeout.ms":     inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.GroupMinSessionTimeout }),
		"group.max.session.timeout.ms":     inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.GroupMaxSessionTimeout }),
		"group.max.size":                   number(func(c *Config) *int { return &c.GroupMaxSize }),

		"group.consumer.session.timeout.ms":        inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerSessionTimeout }),
		"group.consumer.min.session.timeout.ms":    inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerMinSessionTimeout }),
		"group.consumer.max.session.timeout.ms":    inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerMaxSessionTimeout }),
		"group.consumer.heartbeat.interval.ms":     inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerHeartbeatInterval }),
		"group.consumer.min.heartbeat.interval.ms": inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerMinHeartbeatInterval }),
		"group.consumer.max.heartbeat.interval.ms": inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.ConsumerMaxHeartbeatInterval }),
		"group.consumer.max.size":                  number(func(c *Config) *int { return &c.ConsumerGroupMaxSize }),
		"group.consumer.migration.policy":          setMigration,

		"log.retention.check.interval.ms":     inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.RetentionCheckInterval }),
		"log.cleaner.backoff.ms":              inUnits(time.Millisecond, func(c *Config) *time.Duration { return &c.CleanerBackoff }),
		"log.cleaner.dedupe.buffer.size":      number(func(c *Config) *int64 { return &c.CleanerMapBytes }),
		"log.cleaner.io.max.bytes.per.second": setCleanerRate,
	}
}

// number returns a property that parses a positive integer. The property rejects 0, because 0 in a field means the
// default.
func number[T int | int32 | int64](field func(*Config) *T) property {
	return func(c *Config, v string) error {
		n, err := strconv.ParseInt(v, 10, 64)
		if err != nil || n < 1 || int64(T(n)) != n {
			return errors.New("want a number above 0")
		}
		*field(c) = T(n)
		return nil
	}
}

// units parses a duration that is given as a number of units. The number must not be below least.
func units(v string, unit time.Duration, least int64) (time.Duration, error) {
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < least {
		return 0, fmt.Errorf("want a number of at least %d", least)
	}
	return time.Duration(min(n, math.MaxInt64/int64(unit))) * unit, nil
}

func inUnits(unit time.Duration, field func(*Config) *time.Duration) property {
	return func(c *Config, v string) error {
		d, err := units(v, unit, 1)
		if err == nil {
			*field(c) = d
		}
		return err
	}
}

func setRebalanceDelay(c *Config, v string) (err error) {
	d, err := units(v, time.Millisecond, 0)
	if err == nil {
		c.GroupInitialRebalanceDelay = d
	}
	return err
}

// retention sets log.retention.ms from a value in another unit.
func retention(unit time.Duration) property {
	return func(c *Config, v string) error {
		d, err := units(v, unit, -1)
		if err != nil {
			return err
		}
		value := ms(d)
		if d < 0 {
			value = "-1"
		}
		return c.Set("log.retention.ms", value)
	}
}

func boolean(field func(*Config) *bool) property {
	return func(c *Config, v string) error {
		if !strings.EqualFold(v, "true") && !strings.EqualFold(v, "false") {
			return errors.New("want true or false")
		}
		*field(c) = strings.EqualFold(v, "true")
		return nil
	}
}

func setMigration(c *Config, v string) error {
	for p := MigrateBothWays; p <= MigrateNever; p++ {
		if strings.EqualFold(p.String(), v) {
			c.ConsumerMigration = p
			return nil
		}
	}
	return errors.New("want bidirectional, upgrade, downgrade or disabled")
}

func setCleanerRate(c *Config, v string) error {
	f, err := strconv.ParseFloat(v, 64)
	if err != nil || math.IsNaN(f) || f < 1 {
		return errors.New("want a number of at least 1")
	}
	c.CleanerBytesPerSecond = int64(min(f, math.MaxInt64/2))
	return nil
}
