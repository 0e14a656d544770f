// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"errors"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// ErrInvalid means that a config does not exist or that its value is not allowed.
var ErrInvalid = errors.New("invalid config")

// An Option is one configuration key, with Kafka's name and meaning. A key that is not in the table of options is
// rejected, so that no client believes it has set a key that the broker ignores.
type Option struct {
	Topic        string // its name on a topic; "" if only the broker has it
	Broker       string // its name on the broker; the broker's value is the default for topics and groups
	Group        string // its name on a group; "" if groups have none
	Subscription string // its name on a client metrics subscription
	Type         kmsg.ConfigType
	Default      string
	Fixed        bool // it can't be changed while the broker runs
	Doc          string

	Inert       bool // it has no effect on this broker; Doc gives the reason
	Unlisted    bool // DescribeConfigs lists it only while it is set
	perListener bool // a listener may have a value of its own, under listener.name.NAME.

	// elsewhere is set if Kafka defines the default under another name, such as log.retention.hours. DescribeConfigs
	// then lists that name as the last synonym, and reports null as this option's own default.
	elsewhere Setting
	none      bool // it has no default: the broker's Config gives the value

	min, max float64                        // bounds for numbers
	allowed  []string                       // valid strings or list elements; nil allows any
	rule     func(name, value string) error // if set, it replaces the checks of min, max and allowed
}

// NameOn returns the name of the option on a kind of resource, or "" if such resources lack the option.
func (o *Option) NameOn(kind kmsg.ConfigResourceType) string {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return o.Topic
	case kmsg.ConfigResourceTypeGroupConfig:
		return o.Group
	case kmsg.ConfigResourceTypeClientMetrics:
		return o.Subscription
	case kmsg.ConfigResourceTypeBroker:
		return o.Broker
	default:
		return ""
	}
}

// Options returns the options that a kind of resource has, in the order of the table.
func Options(kind kmsg.ConfigResourceType) iter.Seq[*Option] {
	return func(yield func(*Option) bool) {
		for i := range options {
			if o := &options[i]; o.NameOn(kind) != "" && !yield(o) {
				return
			}
		}
	}
}

// Find returns the option that a kind of resource has under name, or an error with Kafka's code.
func Find(kind kmsg.ConfigResourceType, name string) (*Option, error) {
	if o := find(kind, name); o != nil {
		return o, nil
	}
	if kind == kmsg.ConfigResourceTypeClientMetrics {
		return nil, refusal.New(kerr.InvalidRequest, "Unknown client metrics configuration: %s", name)
	}
	return nil, refusal.New(ErrInvalid, "Unknown %s config name: %s", kindName(kind), name)
}

func find(kind kmsg.ConfigResourceType, name string) *Option {
	for o := range Options(kind) {
		if o.NameOn(kind) == name {
			return o
		}
	}
	if kind == kmsg.ConfigResourceTypeBroker {
		return findOnListener(name)
	}
	return nil
}

func kindName(kind kmsg.ConfigResourceType) string {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		return "topic"
	case kmsg.ConfigResourceTypeGroupConfig:
		return "group"
	default:
		return "broker"
	}
}

// Elements splits a list as Kafka writes it: separated by commas, with spaces around the elements
// ignored.
func Elements(value string) []string {
	if strings.TrimSpace(value) == "" {
		return nil
	}
	list := strings.Split(value, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list
}
