// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"slices"
	"strings"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// inertOptions are dynamic Kafka options that have no effect on this broker. They are validated, stored and described,
// because tools set them along with other options and fail if they cannot.
var inertOptions = slices.Concat(
	inert("there are no thread pools, and GOMAXPROCS limits the CPUs in use", []Option{
		{Broker: "background.threads", Type: typeInt, Default: "10", min: 1, max: maxInt32},
		{Broker: "num.io.threads", Type: typeInt, Default: "8", min: 1, max: maxInt32},
		{Broker: "num.network.threads", Type: typeInt, Default: "3", min: 1, max: maxInt32, perListener: true},
		{Broker: "num.recovery.threads.per.data.dir", Type: typeInt, Default: "2", min: 1, max: maxInt32},
	}),
	inert("a broker has one data directory, and one connection to each leader", []Option{
		{Broker: "replica.alter.log.dirs.io.max.bytes.per.second", Type: typeLong, none: true, max: noLimit, Unlisted: true},
		{Broker: "num.replica.fetchers", Type: typeInt, Default: "1", min: 1, max: maxInt32},
	}),
	inert("there is no tiered storage", []Option{
		{Topic: "remote.storage.enable", Type: typeBool, Default: "false", rule: noTieredStorage},
		{Topic: "remote.log.copy.disable", Type: typeBool, Default: "false"},
		{Topic: "remote.log.delete.on.disable", Type: typeBool, Default: "false"},
		{Topic: "local.retention.bytes", Broker: "log.local.retention.bytes", Type: typeLong, Default: "-2", min: -2, max: noLimit},
		{Topic: "local.retention.ms", Broker: "log.local.retention.ms", Type: typeLong, Default: "-2", min: -2, max: noLimit},
		{Topic: "remote.copy.lag.bytes", Broker: "log.remote.copy.lag.bytes", Type: typeLong, Default: "-1", min: -1, max: noLimit},
		{Topic: "remote.copy.lag.ms", Broker: "log.remote.copy.lag.ms", Type: typeLong, Default: "0", min: -1, max: noLimit},
		{Broker: "follower.fetch.last.tiered.offset.enable", Type: typeBool, Default: "false"},
		{Broker: "remote.fetch.max.wait.ms", Type: typeInt, Default: "500", min: 1, max: maxInt32},
		{Broker: "remote.list.offsets.request.timeout.ms", Type: typeLong, Default: "30000", min: 1, max: noLimit},
		{Broker: "remote.log.index.file.cache.total.size.bytes", Type: typeLong, Default: "1073741824", min: 1, max: noLimit},
		{Broker: "remote.log.manager.copier.thread.pool.size", Type: typeInt, Default: "10", min: 1, max: maxInt32},
		{Broker: "remote.log.manager.copy.max.bytes.per.second", Type: typeLong, Default: never, min: 1, max: noLimit},
		{Broker: "remote.log.manager.expiration.thread.pool.size", Type: typeInt, Default: "10", min: 1, max: maxInt32},
		{Broker: "remote.log.manager.fetch.max.bytes.per.second", Type: typeLong, Default: never, min: 1, max: noLimit},
		{Broker: "remote.log.manager.follower.thread.pool.size", Type: typeInt, Default: "2", min: 1, max: maxInt32},
		{Broker: "remote.log.reader.threads", Type: typeInt, Default: "10", min: 1, max: maxInt32},
	}),
	inert("the coordinator computes each assignment itself, immediately", []Option{
		{Broker: "group.consumer.assignment.interval.ms", Type: typeInt, Default: "1000", max: maxInt32, Group: "consumer.assignment.interval.ms", Unlisted: true},
		{Broker: "group.consumer.assignor.offload.enable", Type: typeBool, Default: "true", Group: "consumer.assignor.offload.enable", Unlisted: true},
		{Broker: "group.share.assignor.offload.enable", Type: typeBool, Default: "true", Group: "share.assignor.offload.enable", Unlisted: true},
		{Broker: "group.streams.assignor.offload.enable", Type: typeBool, Default: "true", Group: "streams.assignor.offload.enable", Unlisted: true},
	}),
	inert("coordinators keep no such buffer", []Option{
		{Broker: "group.coordinator.cached.buffer.max.bytes", Type: typeInt, Default: "1048588", min: 524288, max: maxInt32},
		{Broker: "share.coordinator.cached.buffer.max.bytes", Type: typeInt, Default: "1048588", min: 524288, max: maxInt32},
	}),
	inert("transactional batches are always verified, which needs no request on a single broker", []Option{
		{Broker: "transaction.partition.verification.enable", Type: typeBool, Default: "true"},
	}),
	inert("the broker loads no Java classes", []Option{
		{Broker: "config.providers", Type: typeList, rule: noProviders},
		{Broker: "metric.reporters", Type: typeList, Unlisted: true},
	}),
)

func inert(why string, all []Option) []Option {
	for i := range all {
		all[i].Inert, all[i].Doc = true, "It has no effect: "+why+"."
	}
	return all
}

func noTieredStorage(_, value string) error {
	if strings.EqualFold(value, "true") {
		return refusal.New(ErrInvalid, "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage.")
	}
	return nil
}

func noProviders(name, value string) error {
	if value != "" {
		return invalid(name, value, "This broker uses values literally")
	}
	return nil
}
