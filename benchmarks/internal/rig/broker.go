// SPDX-License-Identifier: Apache-2.0

package rig

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
)

// The brokers' names in reports.
const (
	Kafka        = "Apache Kafka"
	Bundled      = "the bundled broker"
	OtherBundled = "the other build's broker" // from the directory of -against
)

// Partitions is the partition count of the benchmarks' topics.
const Partitions = 4

// A Broker is a running broker.
type Broker struct {
	Addr string
	Dir  string // of its logs
	PID  int
	Stop func() error
}

// StartBroker starts the named broker in a new subdirectory of dir. bin and otherBin are the directories of the two
// builds, and flags are for their brokers.
func StartBroker(ctx context.Context, name, dir, bin, otherBin string, flags ...string) (*Broker, error) {
	switch name {
	case Kafka:
		return startKafka(ctx, filepath.Join(dir, "kafka"))
	case Bundled:
		return StartBundled(ctx, bin, filepath.Join(dir, "broker"), flags...)
	default:
		return StartBundled(ctx, otherBin, filepath.Join(dir, "other-broker"), flags...)
	}
}

// StartBundled starts the broker of the millrace command in the directory bin, with its logs in dir.
func StartBundled(ctx context.Context, bin, dir string, flags ...string) (*Broker, error) {
	argv := []string{filepath.Join(bin, "millrace"), "broker", "--data", dir, "--listen", "127.0.0.1:0", "--log-level", "warn"}
	p, err := Launch(ctx, dir+".log", append(argv, flags...)...)
	if err != nil {
		return nil, err
	}
	addr, err := p.Listening()
	if err != nil {
		return nil, errors.Join(err, p.Stop())
	}
	return &Broker{Addr: addr, Dir: dir, PID: p.PID(), Stop: p.Stop}, nil
}

// KafkaJVM has the JVM options of Kafka's own start script, and KeepCompilers.
var KafkaJVM = []string{
	"-Xms1g", "-Xmx1g", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
	"-XX:+ExplicitGCInvokesConcurrent", KeepCompilers,
}

// startKafka starts Apache Kafka in the new directory dir.
func startKafka(ctx context.Context, dir string) (*Broker, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create a directory: %w", err)
	}
	k, err := kafkanode.Start(ctx, kafkanode.Config{Dir: dir, JVM: KafkaJVM})
	if err != nil {
		return nil, err
	}
	pid, err := k.PID()
	if err != nil {
		k.Kill()
		return nil, err
	}
	return &Broker{Addr: k.Addr, Dir: filepath.Join(dir, "logs"), PID: pid, Stop: k.Stop}, nil
}

// CreateTopics creates topics with one replica. configs may be nil.
func CreateTopics(ctx context.Context, adm *kadm.Client, configs map[string]*string, topics ...string) error {
	created, err := adm.CreateTopics(ctx, Partitions, 1, configs, topics...)
	if err == nil {
		err = created.Error()
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", topics[0], err)
	}
	return nil
}

// TopicsOf returns the topics of an application: those whose name is id, or begins with id and a hyphen.
func TopicsOf(ctx context.Context, client *kgo.Client, id string) ([]string, error) {
	all, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client) // kadm's list may be seconds old
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	var own []string
	for _, t := range all.Topics {
		if name := *t.Topic; name == id || strings.HasPrefix(name, id+"-") {
			own = append(own, name)
		}
	}
	return own, nil
}

// DeleteTopicsOf deletes the topics that [TopicsOf] returns.
func DeleteTopicsOf(ctx context.Context, client *kgo.Client, id string) error {
	own, err := TopicsOf(ctx, client, id)
	if err != nil {
		return err
	}
	deleted, err := kadm.NewClient(client).DeleteTopics(ctx, own...)
	if err := errors.Join(err, deleted.Error()); err != nil {
		return fmt.Errorf("delete the topics of %s: %w", id, err)
	}
	return nil
}
