// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/broker/internal/mirror"
	"github.com/millrace/millrace/broker/internal/statelog"
)

// Mirror names the source of a broker's mirror topics: any Kafka cluster. A mirror topic has the name, the partitions, the
// offsets and the configs of the source's topic, and refuses producers until it is promoted. Package mirrors lists
// and promotes them; docs/guide/mirror-topics.md has the guarantees. All brokers of a cluster need the same Mirror.
type Mirror struct {
	From          []string  // "host:port" of brokers of the source; none: nothing is copied
	ClientOptions []kgo.Opt // TLS, SASL or a dialer for the source

	// Regular expressions for whole names:
	Topics string // all: the topics to copy. Those whose names begin with two underscores never are
	Groups string // all: the groups whose committed offsets are copied

	SkipACLs bool          // false: if [Config.ACLs] is set, the source's ACLs are copied
	Interval time.Duration // 5s: between two looks at the source's topics, configs, ACLs and groups
}

func (m *Mirror) check() error {
	_, topics := wholeNames("topics", m.Topics)
	_, groups := wholeNames("groups", m.Groups)
	errs := []error{topics, groups}
	if len(m.From) == 0 && (m.Topics != "" || m.Groups != "" || len(m.ClientOptions) > 0) {
		errs = append(errs, errors.New("the mirror has no address to copy from"))
	}
	if m.Interval < 0 {
		errs = append(errs, fmt.Errorf("the mirror's interval is negative: %v", m.Interval))
	}
	return errors.Join(errs...)
}

// wholeNames compiles an expression that must match a name from end to end. The empty one matches all.
func wholeNames(of, expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, fmt.Errorf("the mirror's %s: %w", of, err)
	}
	return regexp.Compile("^(?:" + cmp.Or(expr, "(?s).*") + ")$")
}

// newMirror makes the manager of mirror topics. A broker without a source has one too, to promote those that it has.
func (b *Broker) newMirror() (err error) {
	m := &b.cfg.Mirror
	cfg := mirror.Config{
		Topics: b.topics, Meta: b.meta, Logger: b.log, Interval: cmp.Or(m.Interval, 5*time.Second),
		Local: []kgo.Opt{kgo.SeedBrokers(b.advertise), kgo.Dialer(b.Dial)},
		Leads: func() bool { return b.topics.Named(statelog.OffsetsTopic).Partition(0).Leads() },
	}
	if len(m.From) > 0 {
		cfg.Source = append([]kgo.Opt{kgo.SeedBrokers(m.From...)}, m.ClientOptions...)
	}
	if b.cfg.ACLs && !m.SkipACLs {
		cfg.ACLs = b.acls
	}
	cfg.SelectTopics, _ = wholeNames("topics", m.Topics)
	cfg.SelectGroups, _ = wholeNames("groups", m.Groups)
	if b.mirror, err = mirror.New(cfg); err != nil {
		return err
	}
	b.counts.more = append(b.counts.more, b.mirror)
	return nil
}
