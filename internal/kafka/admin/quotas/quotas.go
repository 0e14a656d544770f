// SPDX-License-Identifier: Apache-2.0

// Package quotas lists the client quotas of any Kafka cluster, for the command line and the console.
package quotas

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Quota is one limit of one entity.
type Quota struct {
	Entity string  `json:"entity"` // see [EntityText]
	Name   string  `json:"quota"`
	Value  float64 `json:"value"`
}

const defaultPrefix = "default-"

var entityTypes = []string{"user", "client-id", "ip"}

// EntityText returns an entity in the syntax of the command line: "user=shop default-client-id".
func EntityText(entity kadm.ClientQuotaEntity) string {
	var words []string
	for _, part := range slices.SortedFunc(slices.Values(entity), func(a, b kadm.ClientQuotaEntityComponent) int {
		return slices.Index(entityTypes, a.Type) - slices.Index(entityTypes, b.Type)
	}) {
		if part.Name == nil {
			words = append(words, defaultPrefix+part.Type)
		} else {
			words = append(words, part.Type+"="+*part.Name)
		}
	}
	return strings.Join(words, " ")
}

// CutEntity parses the command-line words that name an entity, in the syntax of [EntityText]. It returns the entity and
// the remaining words.
func CutEntity(words []string) (entity kadm.ClientQuotaEntity, rest []string) {
	for _, word := range words {
		if kind, name, ok := strings.Cut(word, "="); ok && slices.Contains(entityTypes, kind) {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind, Name: &name})
		} else if kind, ok := strings.CutPrefix(word, defaultPrefix); ok && slices.Contains(entityTypes, kind) {
			entity = append(entity, kadm.ClientQuotaEntityComponent{Type: kind})
		} else {
			rest = append(rest, word)
		}
	}
	return entity, rest
}

// List returns the sorted quotas of the entities that have all the given parts, such as a user or a client id. If
// strict is set, it omits entities that have further parts.
func List(ctx context.Context, adm *kadm.Client, parts kadm.ClientQuotaEntity, strict bool) ([]Quota, error) {
	var filter []kadm.DescribeClientQuotaComponent
	for _, part := range parts {
		c := kadm.DescribeClientQuotaComponent{Type: part.Type, MatchName: part.Name}
		if part.Name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		}
		filter = append(filter, c)
	}
	described, err := adm.DescribeClientQuotas(ctx, strict, filter)
	if err != nil {
		return nil, fmt.Errorf("list quotas: %w", err)
	}
	all := []Quota{}
	for _, d := range described {
		for _, v := range d.Values {
			all = append(all, Quota{EntityText(d.Entity), v.Key, v.Value})
		}
	}
	slices.SortFunc(all, func(a, b Quota) int { return cmp.Or(cmp.Compare(a.Entity, b.Entity), cmp.Compare(a.Name, b.Name)) })
	return all, nil
}
