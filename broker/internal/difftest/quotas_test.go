// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func quotaCases() []testCase {
	return []testCase{
		{name: "alter quotas", key: kmsg.AlterClientQuotas, run: altersQuotas},
		{name: "describe quotas", key: kmsg.DescribeClientQuotas, alone: true, run: describesQuotas},
		{name: "quota on create topics", key: kmsg.CreateTopics, run: limitsTopicChanges},
		{name: "quota on create partitions", key: kmsg.CreatePartitions, run: limitsTopicChanges},
		{name: "quota on delete topics", key: kmsg.DeleteTopics, run: limitsTopicChanges},
	}
}

type quotaOp = kmsg.AlterClientQuotasRequestEntryOp

// alterQuotas changes an entity such as "user=shop client-id", where a type without a name is the default.
func alterQuotas(entity string, ops ...quotaOp) *kmsg.AlterClientQuotasRequest {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: ops}
	for part := range strings.FieldsSeq(entity) {
		e := kmsg.AlterClientQuotasRequestEntryEntity{Type: part}
		if kind, name, named := strings.Cut(part, "="); named {
			e.Type, e.Name = kind, &name
		}
		entry.Entity = append(entry.Entity, e)
	}
	return &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{entry}}
}

// describeQuotas has a filter that is written like an entity. The name "*" matches all.
func describeQuotas(filter string) *kmsg.DescribeClientQuotasRequest {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	for _, e := range alterQuotas(filter).Entries[0].Entity {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: e.Type, Match: e.Name}
		if e.Name == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		} else if *e.Name == "*" {
			c.MatchType, c.Match = kmsg.QuotasMatchTypeAny, nil
		}
		req.Components = append(req.Components, c)
	}
	return req
}

func (s *script) awaitQuotas(filter string, entities int) {
	s.until("quotas of "+filter, func() bool {
		return len(ask[*kmsg.DescribeClientQuotasResponse](s, describeQuotas(filter)).Entries) == entities
	})
}

func altersQuotas(s *script) {
	user, rate := "user="+s.unique("shop"), quotaOp{Key: "producer_byte_rate", Value: 1000}
	dry := func(label string, req *kmsg.AlterClientQuotasRequest) {
		req.ValidateOnly = true
		s.do(label, req)
	}
	for _, entity := range []string{"", "user", "user=", "client-id=", "user=a client-id", "user=<default>", "topic=a", "ip", "ip=", "ip=::1", "ip user"} {
		dry("entity "+entity, alterQuotas(entity))
	}
	for _, key := range []string{"producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate", "connection_creation_rate", "other"} {
		for _, entity := range []string{user, "ip=127.0.0.9"} {
			dry("remove "+key+" of "+entity, alterQuotas(entity, quotaOp{Key: key, Remove: true}))
			for _, v := range []float64{-1, 0, 1.5, 7, math.MaxInt32 + 1, math.MaxInt64, 1e19} {
				dry(fmt.Sprint(entity, " ", key, " ", v), alterQuotas(entity, quotaOp{Key: key, Value: v}))
			}
		}
	}
	dry("key twice", alterQuotas(user, rate, rate))
	twice := alterQuotas(user, rate)
	twice.Entries = append(twice.Entries, twice.Entries...)
	dry("entity twice", twice)
	s.do("nothing", kmsg.NewPtrAlterClientQuotasRequest())
	s.do("one of two is wrong", alterQuotas(user, quotaOp{Key: "consumer_byte_rate", Value: 5}, quotaOp{Key: "other", Value: 1}))
	s.do("set", alterQuotas(user, rate, quotaOp{Key: "request_percentage", Value: 12.5}))
	s.awaitQuotas(user, 1)
	s.do("after all that", describeQuotas(user))
}

func describesQuotas(s *script) {
	entities := []string{"user=a client-id=c", "user=a client-id", "user=a", "user client-id=c", "user client-id", "user", "client-id=c", "client-id", "ip=127.0.0.9", "ip"}
	change := func(remove bool, left int) {
		for _, entity := range entities {
			op := quotaOp{Key: "consumer_byte_rate", Value: 1e9, Remove: remove}
			if strings.HasPrefix(entity, "ip") {
				op.Key = "connection_creation_rate"
			}
			s.do("", alterQuotas(entity, op))
		}
		s.awaitQuotas("", left)
	}
	change(false, len(entities))
	defer change(true, 0)
	for _, filter := range append(entities, "", "user=*", "user=* client-id=c", "user=* client-id=*", "ip=*", "user=b", "user=", "user user", "ip user", "topic", "=a") {
		for _, strict := range []bool{false, true} {
			req := describeQuotas(filter)
			req.Strict = strict
			resp := ask[*kmsg.DescribeClientQuotasResponse](s, req)
			slices.SortFunc(resp.Entries, func(a, b kmsg.DescribeClientQuotasResponseEntry) int {
				return strings.Compare(entityOrder(a), entityOrder(b))
			})
			fields := map[string]string{}
			s.flatten(fields, resp)
			s.record("DescribeClientQuotas", s.version, fmt.Sprint(filter, ", strict ", strict), fields)
		}
	}
	for match, filter := range []string{"user", "user=a", "user=a", "user"} {
		req := describeQuotas(filter)
		req.Components[0].MatchType = kmsg.QuotasMatchType(match)
		s.do(fmt.Sprint("wrong for match type ", match), req)
	}
}

func entityOrder(e kmsg.DescribeClientQuotasResponseEntry) string {
	named := map[string]bool{}
	for _, part := range e.Entity {
		named[part.Type] = part.Name != nil
	}
	return fmt.Sprint(named)
}

// limitsTopicChanges compares which versions are refused, and which responses have a throttle time (KIP-599).
func limitsTopicChanges(s *script) {
	client := s.unique("client")
	s.do("", alterQuotas("client-id="+client, quotaOp{Key: "controller_mutation_rate", Value: 0.001}))
	s.awaitQuotas("client-id="+client, 1)
	first, second := s.unique("first"), s.unique("second")
	var req kmsg.Request = createTopics(newTopic(first, 1), newTopic(second, 1))
	if s.key != kmsg.CreateTopics {
		s.createTopic(first, 1)
		s.createTopic(second, 1)
		req = deleteTopics(s, first, second)
	}
	if s.key == kmsg.CreatePartitions {
		req = &kmsg.CreatePartitionsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: first, Count: 2}, {Topic: second, Count: 2}}}
	}
	s.raw("two topics", req, func(h *header, body []byte) []byte {
		h.clientID = &client
		return body
	})
	last := &s.trace[len(s.trace)-1]
	var codes []string // which of the two comes first is open
	for path, value := range last.fields {
		if strings.HasSuffix(path, ".ErrorCode") {
			codes = append(codes, value)
		}
	}
	slices.Sort(codes)
	last.fields = map[string]string{"codes": fmt.Sprint(codes), "throttled": fmt.Sprint(last.fields["ThrottleMillis"] != "0")}
}
