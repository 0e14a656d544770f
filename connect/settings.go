// SPDX-License-Identifier: Apache-2.0

package connect

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/app/options"
	"github.com/millrace/millrace/internal/dsl/topicdef"
)

// maxTasks is the upper limit of "tasks.max".
const maxTasks = 1000

// settings are the options that all connectors have.
type settings struct {
	Name     string `connect:"name" doc:"The connector's name."`
	Class    string `connect:"connector.class" doc:"The plugin."`
	MaxTasks int    `connect:"tasks.max" default:"1" doc:"How many tasks share the work, at most."`

	KeyConverter    string   `connect:"key.converter" doc:"The format of the topic's keys. By default they are not converted."`
	ValueConverter  string   `connect:"value.converter" doc:"The format of the topic's values. By default they are not converted."`
	HeaderConverter string   `connect:"header.converter" doc:"Has no effect: headers are bytes."`
	Transforms      []string `connect:"transforms" doc:"Names of transforms, in their order. Each has transforms.NAME.type."`
	Predicates      []string `connect:"predicates" doc:"Names of predicates. Each has predicates.NAME.type."`

	Tolerance     string        `connect:"errors.tolerance" oneof:"none,all" doc:"With none, a bad record fails the task; with all, it is skipped. With a dead-letter topic the default is all."`
	DeadLetters   string        `connect:"errors.deadletterqueue.topic.name" doc:"The dead-letter topic for bad records."`
	DeadReplicas  int16         `connect:"errors.deadletterqueue.topic.replication.factor" default:"-1" doc:"The replication factor of the dead-letter topic, if it is created; -1: the broker's default."`
	DeadContext   string        `connect:"errors.deadletterqueue.context.headers.enable" default:"true" oneof:"true,false" doc:"Whether dead letters get headers with their origin and cause."`
	LogErrors     bool          `connect:"errors.log.enable" doc:"Log every bad record, instead of one every ten seconds."`
	LogMessages   bool          `connect:"errors.log.include.messages" doc:"Log the beginning of a bad record's key and value."`
	RetryTimeout  int64         `connect:"errors.retry.timeout" doc:"Has no effect: a failed task is always retried."`
	MaxRetryDelay time.Duration `connect:"errors.retry.delay.max.ms" default:"60000" doc:"The longest pause before a failed task is retried."`
}

func (s settings) check(problems *options.Problems) {
	if s.MaxTasks < 1 || s.MaxTasks > maxTasks {
		problems.Add("tasks.max", fmt.Errorf("%d is not from 1 to %d", s.MaxTasks, maxTasks))
	}
	if s.DeadLetters != "" {
		problems.Add("errors.deadletterqueue.topic.name", topicdef.CheckName(s.DeadLetters))
	}
}

func (s settings) tolerates() bool {
	return s.Tolerance == "all" || s.Tolerance == "" && s.DeadLetters != ""
}

// sourceSettings are the options that all sources have.
type sourceSettings struct {
	Topic       string            `connect:"topic" alias:"kafka.topic" doc:"The topic for records that the connector gives no topic."`
	Keyless     string            `connect:"keyless.records" default:"ordered" oneof:"ordered,spread" doc:"Records without a key go to one partition for each task, or to all."`
	ExactlyOnce string            `connect:"exactly.once.support" default:"requested" oneof:"requested,required" doc:"With required, the connector fails on a worker that does not use transactions."`
	Boundary    string            `connect:"transaction.boundary" default:"connector" oneof:"connector,poll,interval" doc:"Has no effect: a transaction ends where the source can resume."`
	Compression string            `connect:"producer.override.compression.type" oneof:"none,gzip,snappy,lz4,zstd" doc:"How records are compressed. The default is none, or the connector's own."`
	Partitions  int32             `connect:"topic.creation.default.partitions" default:"-1" doc:"The partition count of a new topic; -1: the broker's default."`
	Replicas    int16             `connect:"topic.creation.default.replication.factor" default:"-1" doc:"The replication factor of a new topic; -1: the broker's default."`
	Configs     map[string]string `connect:"topic.creation.default" doc:"Configs of a new topic, such as topic.creation.default.retention.ms."`

	keepsHistory bool // create topics with unlimited retention; see KeepsHistory in [Plugin]
}

// Check validates the options; see [Plugin].
func (s sourceSettings) Check() error {
	if s.Topic == "" {
		return nil
	}
	if err := topicdef.CheckName(s.Topic); err != nil {
		return fmt.Errorf("topic: %w", err)
	}
	return nil
}

func (s sourceSettings) codec() kgo.CompressionCodec {
	return map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[s.Compression] // the zero codec is none
}

// sinkSettings are the options that all sinks have.
type sinkSettings struct {
	Topics     []string      `connect:"topics" doc:"The topics to read."`
	Regex      string        `connect:"topics.regex" doc:"Instead of topics: read all topics whose whole name matches."`
	FlushEvery time.Duration `connect:"offset.flush.interval.ms" doc:"How long written records may wait for a flush. The default is 1 s, or the connector's own."`
	Reset      string        `connect:"consumer.override.auto.offset.reset" default:"earliest" oneof:"earliest,latest" doc:"Where a new sink begins."`
	Gaps       string        `connect:"gaps" default:"fail" oneof:"fail,warn" doc:"What happens if records were deleted before they were read, or the target has lost what was written."`
	Isolation  string        `connect:"consumer.override.isolation.level" default:"read_committed" oneof:"read_committed,read_uncommitted" doc:"Whether records of open and aborted transactions are left out."`
	MaxRecords int           `connect:"consumer.override.max.poll.records" default:"5000" doc:"The maximum number of records in one write."`
}

func (s sinkSettings) check(deadLetters string, problems *options.Problems) {
	if (len(s.Topics) == 0) == (s.Regex == "") {
		problems.Add("topics", errors.New("a sink needs either topics or topics.regex"))
	}
	for _, name := range s.Topics {
		problems.Add("topics", topicdef.CheckName(name))
	}
	if s.MaxRecords < 1 {
		problems.Add("consumer.override.max.poll.records", errors.New("it must be above 0"))
	}
	if _, err := regexp.Compile(s.Regex); err != nil {
		problems.Add("topics.regex", err)
	} else if deadLetters != "" && s.reads(deadLetters) {
		problems.Add("errors.deadletterqueue.topic.name", errors.New("the sink would read its own dead letters"))
	}
}

func (s sinkSettings) pattern() string { return "^(?:" + s.Regex + ")$" }

func (s sinkSettings) reads(name string) bool {
	if s.Regex == "" {
		return slices.Contains(s.Topics, name)
	}
	matches, _ := regexp.MatchString(s.pattern(), name) // check has validated the pattern
	return matches
}

// consumer returns the options of a client that reads the sink's topics. The slice own lists the worker's internal
// topics, which "topics.regex" never matches.
func (s sinkSettings) consumer(own []string) []kgo.Opt {
	opts := []kgo.Opt{kgo.ConsumeTopics(s.Topics...)}
	if s.Regex != "" {
		excluded := make([]string, len(own))
		for i, name := range own {
			excluded[i] = "^" + regexp.QuoteMeta(name) + "$"
		}
		opts = []kgo.Opt{kgo.ConsumeRegex(), kgo.ConsumeTopics(s.pattern()), kgo.ConsumeExcludeTopics(excluded...)}
	}
	start := kgo.NewOffset().AtStart()
	if s.Reset == "latest" {
		start = start.AtEnd()
	}
	if s.Isolation == "read_committed" {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	return append(opts, kgo.ConsumeStartOffset(start), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
}

// CommonOptions lists the options that every connector of a kind has, in addition to those of its plugin.
func CommonOptions(kind Kind) []Option {
	switch kind {
	case KindSource:
		return optionsOf(settings{}, sourceSettings{})
	case KindSink:
		return optionsOf(settings{}, sinkSettings{})
	default:
		return nil
	}
}
