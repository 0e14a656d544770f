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

// Mirror configures the source of a broker's mirror topics, which may be any Kafka cluster. A mirror topic has the same
// name, partitions, offsets and configs as the source's topic, and rejects producers until it is promoted. Package
// mirrors lists and promotes mirror topics; docs/guide/mirror-topics.md has the guarantees. All brokers of a cluster
// need the same Mirror.
type Mirror struct {
	// From are the "host:port" addresses of brokers of the source cluster. Default: none; nothing is copied.
	From []string
	// ClientOptions configure the client that reads from the source, for example with TLS, SASL or a dialer.
	// Default: none.
	ClientOptions []kgo.Opt

	// Topics is a regular expression that selects the topics to copy. It must match the whole name. Topics whose names
	// begin with two underscores are never copied. Default: all topics.
	Topics string
	// Groups is a regular expression that selects the groups whose committed offsets are copied. It must match the
	// whole name. Default: all groups.
	Groups string

	// SkipACLs turns off the copying of the source's ACLs, which takes place if [Config.ACLs] is true. Default: false.
	SkipACLs bool
	// Interval is the time between two checks of the source's topics, configs, ACLs and groups. Default: 5s.
	Interval time.Duration
}

func (m *Mirror) check() error {
	_, topics := compileFullMatch("topics", m.Topics)
	_, groups := compileFullMatch("groups", m.Groups)
	errs := []error{topics, groups}
	if len(m.From) == 0 && (m.Topics != "" || m.Groups != "" || len(m.ClientOptions) > 0) {
		errs = append(errs, errors.New("the mirror has no address to copy from"))
	}
	if m.Interval < 0 {
		errs = append(errs, fmt.Errorf("the mirror's interval is negative: %v", m.Interval))
	}
	return errors.Join(errs...)
}

// compileFullMatch compiles a regular expression that must match a whole name. The empty expression matches all names.
func compileFullMatch(of, expr string) (*regexp.Regexp, error) {
	if _, err := regexp.Compile(expr); err != nil {
		return nil, fmt.Errorf("the mirror's %s: %w", of, err)
	}
	return regexp.Compile("^(?:" + cmp.Or(expr, "(?s).*") + ")$")
}

// newMirror creates the manager of mirror topics. A broker without a source needs one too, to promote its existing
// mirror topics.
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
	cfg.SelectTopics, _ = compileFullMatch("topics", m.Topics)
	cfg.SelectGroups, _ = compileFullMatch("groups", m.Groups)
	if b.mirror, err = mirror.New(cfg); err != nil {
		return err
	}
	b.metrics.collectors = append(b.metrics.collectors, b.mirror)
	return nil
}
