// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"maps"
	"strconv"
	"time"
)

// static returns the settings of c as a map from Kafka's broker config names to values, for package conf. It is the
// inverse of [Config.Set]. An empty value means that the config has its default.
func (c *Config) static() map[string]string {
	set := map[string]string{
		"auto.create.topics.enable":                 strconv.FormatBool(c.AutoCreateTopics),
		"broker.id":                                 strconv.Itoa(int(c.NodeID)),
		"connections.max.idle.ms":                   ms(c.IdleTimeout),
		"fetch.max.bytes":                           strconv.Itoa(c.FetchMaxBytes),
		"group.consumer.heartbeat.interval.ms":      ms(c.ConsumerHeartbeatInterval),
		"group.consumer.max.heartbeat.interval.ms":  ms(c.ConsumerMaxHeartbeatInterval),
		"group.consumer.max.session.timeout.ms":     ms(c.ConsumerMaxSessionTimeout),
		"group.consumer.max.size":                   strconv.Itoa(c.ConsumerGroupMaxSize),
		"group.consumer.migration.policy":           c.ConsumerMigration.String(),
		"group.consumer.min.heartbeat.interval.ms":  ms(c.ConsumerMinHeartbeatInterval),
		"group.consumer.min.session.timeout.ms":     ms(c.ConsumerMinSessionTimeout),
		"group.consumer.session.timeout.ms":         ms(c.ConsumerSessionTimeout),
		"group.initial.rebalance.delay.ms":          ms(c.GroupInitialRebalanceDelay),
		"group.max.session.timeout.ms":              ms(c.GroupMaxSessionTimeout),
		"group.max.size":                            strconv.Itoa(c.GroupMaxSize),
		"group.min.session.timeout.ms":              ms(c.GroupMinSessionTimeout),
		"log.cleaner.backoff.ms":                    ms(c.CleanerBackoff),
		"log.cleaner.dedupe.buffer.size":            strconv.FormatInt(c.CleanerMapBytes, 10),
		"log.dirs":                                  c.Dir,
		"log.retention.check.interval.ms":           ms(c.RetentionCheckInterval),
		"log.roll.ms":                               ms(c.SegmentAge),
		"log.segment.bytes":                         strconv.FormatInt(c.SegmentBytes, 10),
		"max.connections":                           strconv.Itoa(c.MaxConnections),
		"max.incremental.fetch.session.cache.slots": strconv.Itoa(c.FetchSessions),
		"message.max.bytes":                         strconv.Itoa(c.MessageMaxBytes),
		"node.id":                                   strconv.Itoa(int(c.NodeID)),
		"num.partitions":                            strconv.Itoa(int(c.NumPartitions)),
		"offset.metadata.max.bytes":                 strconv.Itoa(c.OffsetMetadataMaxBytes),
		"offsets.retention.minutes":                 strconv.Itoa(int(c.OffsetsRetention.Minutes())),
		"offsets.topic.num.partitions":              strconv.Itoa(int(c.OffsetsPartitions)),
		"offsets.topic.replication.factor":          "1",
		"producer.id.expiration.ms":                 strconv.FormatInt(c.ProducerExpiry.Milliseconds(), 10),
		"queued.max.request.bytes":                  strconv.FormatInt(c.RequestMemory, 10),
		"socket.receive.buffer.bytes":               "-1",
		"socket.send.buffer.bytes":                  "-1",
		"socket.request.max.bytes":                  strconv.Itoa(c.RequestMaxBytes),
		"transaction.max.timeout.ms":                ms(c.TransactionMaxTimeout),
		"transaction.state.log.num.partitions":      strconv.Itoa(int(c.TransactionPartitions)),
		"transactional.id.expiration.ms":            ms(c.TransactionalIDExpiration),
	}
	c.staticListeners(set)
	c.staticCluster(set)
	// Few partitions, because each is a log to open at startup.
	set["share.coordinator.state.topic.num.partitions"] = "8"
	switch c.Flush.Mode {
	case FlushAuto, FlushOS:
	case FlushBatch:
		set["log.flush.interval.messages"] = "1"
	case FlushInterval:
		set["log.flush.interval.ms"] = ms(c.Flush.Interval)
	}
	if c.CleanerBytesPerSecond > 0 {
		set["log.cleaner.io.max.bytes.per.second"] = strconv.FormatInt(c.CleanerBytesPerSecond, 10)
	}
	maps.Copy(set, c.aclConfigs())
	maps.Copy(set, c.topicDefaults)
	return set
}

func ms(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }
