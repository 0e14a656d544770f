// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrIgnoredProperty means that a broker config of Apache Kafka has no meaning for this broker and is safe to ignore,
// such as a config for threads, quorums or replica fetchers. It wraps [ErrUnknownProperty].
var ErrIgnoredProperty = fmt.Errorf("%w, which has no effect on this broker", ErrUnknownProperty)

// unsupported lists, by name prefix, the configs that ask for behaviour that this broker lacks. Ignoring them would
// mislead, so they are errors unless they have one of the harmless values.
var unsupported = []struct {
	prefix   string
	harmless []string
	why      string
}{
	{"create.topic.policy.class.name", nil, "there are no policies"},
	{"alter.config.policy.class.name", nil, "there are no policies"},
	{"config.providers", nil, "values are used literally"},
	{"client.quota.callback.class", nil, "quotas are set by user, client id and address"},
	{"default.replication.factor", []string{"1", "-1"}, "this is the only node, without --cluster"},
	{"offsets.topic.replication.factor", []string{"1", "-1"}, "this is the only node, without --cluster"},
	{"remote.log.storage.system.enable", []string{"false"}, "there is no tiered storage"},
	{"delete.topic.enable", []string{"true"}, "topics can always be deleted"},
	{"log.cleaner.enable", []string{"true"}, "compacted topics are always compacted"},
	{"process.roles", []string{"broker", "broker,controller", "controller,broker"}, "this is a broker"},
}

// ignored lists the name prefixes of the configs that have no meaning for this broker.
var ignored = []string{
	"add.partitions.to.txn.", "alter.log.dirs.", "auto.leader.rebalance.", "background.threads", "broker.heartbeat.", "broker.id.generation.",
	"broker.rack", "broker.session.", "controlled.shutdown.", "controller.",
	"delegation.token.", "delete.records.purgatory.", "early.start.listeners", "fetch.purgatory.", "follower.fetch.", "group.consumer.assign",
	"group.consumer.max.assignment.", "group.consumer.min.assignment.", "group.coordinator.", "group.share.",
	"group.streams.assignor.offload.", "group.streams.topology.description.",
	"initial.broker.registration.", "inter.broker.", "kafka.metrics.", "leader.imbalance.",
	"log.dir.failure.", "log.flush.offset.checkpoint.", "log.flush.scheduler.",
	"log.flush.start.offset.", "log.message.format.version", "metadata.", "metric.reporters", "metrics.",
	"num.io.threads", "num.network.threads", "num.recovery.threads.", "num.replica.", "offsets.commit.", "offsets.load.", "offsets.retention.check.",
	"offsets.topic.compression.", "offsets.topic.segment.", "producer.purgatory.", "queued.max.requests",
	"remote.", "replica.", "replication.quota.", "request.timeout.ms", "reserved.broker.max.id", "share.", "socket.", "telemetry.", "transaction",
	"unclean.leader.election.", "zookeeper.",
}

func isUnsupported(name string) bool {
	for _, u := range unsupported {
		if strings.HasPrefix(name, u.prefix) {
			return true
		}
	}
	return false
}

// notSettable returns the error for a config that Set cannot apply.
func notSettable(name, value string) error {
	for _, u := range unsupported {
		if !strings.HasPrefix(name, u.prefix) {
			continue
		}
		if value == "" || slices.ContainsFunc(u.harmless, func(v string) bool { return strings.EqualFold(v, value) }) {
			return fmt.Errorf("%w: %.100s", ErrIgnoredProperty, name)
		}
		if name != u.prefix { // omit the value: a parameter of a config provider, for example, may be a secret
			return fmt.Errorf("%.100s is not supported: %s", name, u.why)
		}
		return fmt.Errorf("%.100s=%.100s is not supported: %s", name, value, u.why)
	}
	if slices.ContainsFunc(ignored, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
		return fmt.Errorf("%w: %.100s", ErrIgnoredProperty, name)
	}
	return fmt.Errorf("%w: %.100s", ErrUnknownProperty, name)
}

func setDir(c *Config, v string) error {
	if v == "" || strings.Contains(v, ",") {
		return errors.New("want one directory")
	}
	c.Dir = v
	return nil
}
