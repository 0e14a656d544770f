// SPDX-License-Identifier: Apache-2.0

package acls

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace/internal/kafka/acl"
)

// A policy holds the broker configs that, besides the ACLs, affect authorization.
type policy struct {
	superUsers []string
	ifNoACL    bool
	authorizer string
	hidden     []string // names of configs whose values the broker does not show
}

const (
	superUsersConfig = "super.users"
	ifNoACLConfig    = "allow.everyone.if.no.acl.found"
)

// readPolicy reads the policy from one broker. Apache Kafka treats super.users and allow.everyone.if.no.acl.found as
// sensitive and hides their values.
func readPolicy(ctx context.Context, adm *kadm.Client) (p policy) {
	configs, ok := brokerConfigs(ctx, adm)
	if !ok {
		return policy{hidden: []string{superUsersConfig, ifNoACLConfig}}
	}
	for _, c := range configs {
		switch {
		case c.Sensitive && (c.Key == superUsersConfig || c.Key == ifNoACLConfig):
			p.hidden = append(p.hidden, c.Key)
		case c.Key == superUsersConfig:
			p.superUsers = acl.SuperUsers(c.MaybeValue())
		case c.Key == ifNoACLConfig:
			p.ifNoACL = strings.EqualFold(c.MaybeValue(), "true")
		case c.Key == "authorizer.class.name":
			p.authorizer = c.MaybeValue()
		}
	}
	return p
}

func brokerConfigs(ctx context.Context, adm *kadm.Client) ([]kadm.Config, bool) {
	m, err := adm.BrokerMetadata(ctx)
	if err != nil || len(m.Brokers) == 0 {
		return nil, false
	}
	all, err := adm.DescribeBrokerConfigs(ctx, m.Brokers[0].NodeID)
	if err != nil || len(all) == 0 {
		return nil, false
	}
	return all[0].Configs, all[0].Err == nil
}

// caveats returns the reasons why the broker's decision may differ from the ACLs.
func (p policy) caveats(allowed bool) (notes []string) {
	if !allowed && len(p.hidden) > 0 {
		notes = append(notes, "the broker does not show "+strings.Join(p.hidden, " and ")+", which may allow it")
	}
	if p.authorizer != "" && !acl.IsStandard(p.authorizer) {
		notes = append(notes, "the broker's custom authorizer makes the final decision: "+p.authorizer)
	}
	return notes
}
