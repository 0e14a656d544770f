// SPDX-License-Identifier: Apache-2.0

// Package mirrors lists, stops and promotes the mirror topics of a Millrace broker. It works through the Kafka
// protocol, so it needs only a client.
//
// A mirror topic is a copy of a topic of another cluster, with equal offsets. See broker.Mirror and
// docs/guide/mirror-topics.md.
package mirrors

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The configs that only a mirror topic has.
const (
	StateConfig  = "mirror.state"  // a [State]
	SourceConfig = "mirror.source" // the ids of the source's cluster and topic, with a slash between them
	ReasonConfig = "mirror.reason" // why the broker has stopped copying the topic
	// StatusConfig appears in a DescribeConfigs response only if the request names it. Its value is a JSON array with a
	// [Partition] for each partition that the responding broker leads.
	StatusConfig = "mirror.status"
)

// A State is the state of a mirror topic. Clients may set any state until the topic is Promoting.
//
//	Stopped <-> Following <-> Draining -> Promoting -> an ordinary topic
type State string

// The states.
const (
	Following State = "following" // copies from the source
	Stopped   State = "stopped"   // keeps its records, but copies no more
	Draining  State = "draining"  // copies, and becomes Promoting once it has caught up with the source
	Promoting State = "promoting" // has stopped copying, and aborts the open transactions
)

// Copies reports whether a topic in this state takes records from its source.
func (s State) Copies() bool { return s == Following || s == Draining }

// Set changes the state of a mirror topic, without waiting for the effects. It needs ALTER_CONFIGS on the topic.
func Set(ctx context.Context, cl kmsg.Requestor, topic string, s State) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: StateConfig, Value: new(string(s))}},
	}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	for _, r := range resp.Resources {
		if code := kerr.ErrorForCode(r.ErrorCode); code != nil && r.ErrorMessage != nil {
			return fmt.Errorf("topic %s: %w", topic, rejection{code, *r.ErrorMessage})
		} else if code != nil {
			return fmt.Errorf("topic %s: %w", topic, code)
		}
	}
	return nil
}

// A rejection is an error code with the broker's error message.
type rejection struct {
	code error
	text string
}

func (r rejection) Error() string { return r.text }
func (r rejection) Unwrap() error { return r.code }
