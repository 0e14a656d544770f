// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// ClientOptions returns the options of a franz-go client for the cluster of cfg: its brokers, dialer and security, and
// the options of cfg.Client. The client reads only committed records, unless a later option changes that.
func ClientOptions(cfg Config) []kgo.Opt {
	return append([]kgo.Opt{kgo.FetchIsolationLevel(kgo.ReadCommitted())}, cfg.kafka().ClientOptions()...)
}

func (c Config) kafka() kafkaio.Config {
	return kafkaio.Config{
		Brokers: c.Brokers, ClientID: c.ClientID, TLS: c.TLS, SASL: clientconfig.SASL(c.SASL),
		Dialer: c.Dial, Log: c.Logger, Extra: c.Client, MaxRecordBytes: c.MaxRecordBytes,
	}
}

func (c Config) engine() engine.Config {
	kafka := c.kafka()
	all, partition := engine.FetchBytes(c.MemoryLimit)
	kafka.Extra = append([]kgo.Opt{kgo.FetchMaxBytes(all), kgo.FetchMaxPartitionBytes(partition)}, kafka.Extra...)
	config := engine.Config{
		Link: kafka, Stores: statestore.BackendOf(c.Stores), Workers: c.Workers, Guarantee: engine.Guarantee(c.Guarantee), Rescalable: true,
		CommitInterval: c.CommitInterval, OpenBytes: c.OpenBytes, MemoryLimit: c.MemoryLimit, Replication: c.ReplicationFactor,
		SessionTimeout: c.SessionTimeout, Instance: c.InstanceID, Stay: c.StayOnClose,
		Address: c.Address, QueryAddress: c.Queries.Address, TopicsInterval: c.TopicsInterval,
		MaxTaskIdle: c.MaxTaskIdle, SourceIdleness: c.SourceIdleness, EmitInterval: c.EmitInterval, MaxAhead: c.MaxAhead,
		Policies: plan.PoliciesOf(&c.OnDecodeError, &c.OnProcessError, &c.OnProduceError),
		Trace:    c.Trace, Interceptors: slices.Clone(c.Interceptors),
		OnFailure: engine.OnFailure(c.OnFailure), OnStoreChange: engine.OnStoreChange(c.OnStoreChange),
		SkipDeletedInput: c.SkipDeletedInput, WriteExpiredResults: c.WriteExpiredResults, Paused: c.Paused,
		Standbys: c.Standbys, Rack: c.Rack, Warmups: c.Warmups, AcceptableLag: c.AcceptableLag,
		Log: c.Logger, TakeOverWithout: slices.Clone(c.TakeOverWithout),
	}
	if c.End != nil {
		config.End = c.End.goal()
	}
	if c.Listener != nil {
		config.Listener = func(s engine.State) { c.Listener(State(s)) }
	}
	return config
}
