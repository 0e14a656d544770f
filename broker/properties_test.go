// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/conf"
)

func TestSet(t *testing.T) {
	cfg := broker.Config{Logger: quiet}
	for name, value := range map[string]string{
		"num.partitions": "7", "max.connections": "12", "connections.max.idle.ms": "90000", "offsets.retention.minutes": "60",
		"auto.create.topics.enable": "true", "group.consumer.migration.policy": "UPGRADE", "log.roll.hours": "2",
		"log.retention.minutes": "3", "compression.type": "lz4", "advertised.listeners": "PLAINTEXT://kafka.example.com:9092",
		"group.initial.rebalance.delay.ms": "0", "producer.id.expiration.ms": "5000",
	} {
		if err := cfg.Set(name, value); err != nil {
			t.Error(err)
		}
	}
	if cfg.NumPartitions != 7 || cfg.MaxConnections != 12 || cfg.IdleTimeout != 90*time.Second || cfg.OffsetsRetention != time.Hour ||
		!cfg.AutoCreateTopics || cfg.ConsumerMigration != broker.MigrateUp || cfg.SegmentAge != 2*time.Hour || cfg.ProducerExpiry != 5*time.Second || cfg.Advertise != "kafka.example.com:9092" {
		t.Errorf("%+v", cfg)
	}
	c := dial(t, open(t, cfg))
	mustCreate(c, "t", 1)
	want := []string{
		"compression.type=lz4 STATIC_BROKER_CONFIG [compression.type=lz4 STATIC_BROKER_CONFIG] [compression.type=producer DEFAULT_CONFIG]",
		"retention.ms=180000 STATIC_BROKER_CONFIG [log.retention.ms=180000 STATIC_BROKER_CONFIG] [log.retention.hours=168 DEFAULT_CONFIG]",
	}
	if diff := cmp.Diff(want, described(c, ofTopic, "t", "retention.ms", "compression.type")); diff != "" {
		t.Error(diff)
	}
}

func TestSetRefuses(t *testing.T) {
	for _, tt := range []struct {
		name, value string
		unknown     bool
	}{
		{"no.such", "1", true},
		{"retention.ms", "1", true}, // the topic's name
		{"num.io.threads", "2", true},
		{"num.partitions", "0", false},
		{"num.partitions", "many", false},
		{"node.id", "3000000000", false},
		{"connections.max.idle.ms", "-1", false},
		{"listeners", "SSL://9092", false},
		{"listeners", "PLAINTEXT://:9092,PLAINTEXT://:9093", false},
		{"listeners", "CONTROLLER://:9093", false},
		{"log.dirs", "/a,/b", false},
		{"ssl.client.auth", "yes", false},
		{"authorizer.class.name", "com.example.Authorizer", false},
		{"super.users", "admin", false},
		{"super.users", "user:admin", false},
		{"super.users", "User:admin, User:shop", false},
		{"offsets.topic.replication.factor", "3", false},
		{"process.roles", "controller", false},
		{"log.dirs", "", false},
		{"compression.type", "brotli", false},
		{"auto.create.topics.enable", "maybe", false},
		{"group.consumer.migration.policy", "sideways", false},
		{"log.cleaner.io.max.bytes.per.second", "NaN", false},
	} {
		cfg := broker.Config{NumPartitions: 3}
		err := cfg.Set(tt.name, tt.value)
		if err == nil || errors.Is(err, broker.ErrUnknownProperty) != tt.unknown {
			t.Errorf("Set(%q, %q) = %v", tt.name, tt.value, err)
		}
		if !reflect.DeepEqual(cfg, broker.Config{NumPartitions: 3}) {
			t.Errorf("Set(%q, %q) left %+v", tt.name, tt.value, cfg)
		}
	}
}

// TestStockConfigsAreTakenOrIgnored has the lines of the server.properties that Apache Kafka
// comes with, of version 4 and of the days of ZooKeeper.
func TestStockConfigsAreTakenOrIgnored(t *testing.T) {
	var cfg broker.Config
	ignored := 0
	for line := range strings.Lines(`process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
num.network.threads=3
num.io.threads=8
socket.send.buffer.bytes=102400
socket.receive.buffer.bytes=102400
socket.request.max.bytes=104857600
log.dirs=/tmp/kraft-combined-logs
num.partitions=1
num.recovery.threads.per.data.dir=1
offsets.topic.replication.factor=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
log.flush.interval.messages=10000
log.flush.interval.ms=1000
log.retention.hours=168
log.retention.bytes=1073741824
log.segment.bytes=1073741824
log.retention.check.interval.ms=300000
broker.id=1
zookeeper.connect=localhost:2181
zookeeper.connection.timeout.ms=18000
group.initial.rebalance.delay.ms=0
`) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch err := cfg.Set(name, value); {
		case errors.Is(err, broker.ErrIgnoredProperty):
			ignored++
		case err != nil:
			t.Errorf("%s: %v", name, err)
		}
	}
	if cfg.Listen != ":9092" || cfg.Advertise != "localhost:9092" || cfg.Dir != "/tmp/kraft-combined-logs" || ignored != 13 {
		t.Errorf("listens at %q as %q in %q, %d ignored", cfg.Listen, cfg.Advertise, cfg.Dir, ignored)
	}
}

func TestEveryStaticConfigIsAnOption(t *testing.T) {
	for _, mode := range []broker.FlushMode{broker.FlushBatch, broker.FlushInterval} {
		cfg := broker.Config{Flush: broker.FlushPolicy{Mode: mode}, CleanerBytesPerSecond: 1}
		for name := range cfg.StaticConfigs() {
			if _, err := conf.Find(kmsg.ConfigResourceTypeBroker, name); err != nil {
				t.Error(err)
			}
		}
	}
}
