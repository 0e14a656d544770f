// SPDX-License-Identifier: Apache-2.0

// Package mirrors lists, stops and promotes the mirror topics of a bundled broker, as any client of it can.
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
	ReasonConfig = "mirror.reason" // why the broker has stopped the mirror
	// StatusConfig is described only if it is asked for by name. It is JSON: the [Partition]s that the broker leads.
	StatusConfig = "mirror.status"
)

// A State is what a mirror topic does. Clients set any state, until it is Promoting.
//
//	Stopped <-> Following <-> Draining -> Promoting -> an ordinary topic
type State string

// The states.
const (
	Following State = "following" // it copies its source
	Stopped   State = "stopped"   // it keeps what it has
	Draining  State = "draining"  // it copies, and goes on to Promoting once it has all that the source has
	Promoting State = "promoting" // it copies no more, and aborts the transactions that are open
)

// Copies reports whether a topic in this state takes records from its source.
func (s State) Copies() bool { return s == Following || s == Draining }

// Set changes the state of a mirror topic, and does not wait for what follows from it. It needs ALTER_CONFIGS on
// the topic.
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
			return fmt.Errorf("topic %s: %w", topic, refused{code, *r.ErrorMessage})
		} else if code != nil {
			return fmt.Errorf("topic %s: %w", topic, code)
		}
	}
	return nil
}

// refused is an error code in the broker's own words.
type refused struct {
	code error
	text string
}

func (r refused) Error() string { return r.text }
func (r refused) Unwrap() error { return r.code }
