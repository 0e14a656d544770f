// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"errors"
	"slices"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
)

const drain = "let Java run without new input until it has read them"

// checkUnread examines the records that Kafka Streams has left unread in its repartition topics, and reports those that
// the topology would lose or misread.
func (s *survey) checkUnread(ctx context.Context) error {
	for _, topic := range s.strays {
		if isChangelog(topic) {
			continue
		}
		unread, err := s.hasUnread(ctx, topic)
		if err != nil {
			return err
		}
		if unread {
			s.miss(topic, "topic %s has unread records, and no operator reads it: %s, or, if it is a stream's, name the operator %q", topic, drain, s.nameIn(topic))
		}
	}
	for _, sub := range s.Plan.Subs {
		for _, n := range sub.Nodes {
			if n.Kind != plan.Sink || !n.Internal {
				continue
			}
			err := s.eachUnread(ctx, n.Topic, func(p kafkaio.Partition, recs []plan.Raw) error { return checkRecords(n, p, recs) })
			if bad, ok := errors.AsType[*mismatch](err); ok {
				s.reject("the operator at %s cannot take the unread records of its topic (%v): %s", n.Site, bad, drain)
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRecords returns an error unless the records have the format that the topology writes to their topic.
func checkRecords(sink *plan.Node, p kafkaio.Partition, recs []plan.Raw) error {
	if groupsTable(sink) {
		return mismatchAt(p, &recs[0], errors.New("the changes of a table have another format in Java"))
	}
	for i := range recs {
		if err := decode(sink, &recs[i]); err != nil {
			return mismatchAt(p, &recs[i], err)
		}
	}
	return nil
}

func decode(sink *plan.Node, r *plan.Raw) (err error) {
	defer catch(&err)
	if sink.Keys.Valid() {
		_, err = sink.Keys.ToJSON(r.Key)
	}
	if err == nil && sink.Values.Valid() {
		_, err = sink.Values.ToJSON(r.Value)
	}
	return err
}

// groupsTable reports whether a sink belongs to a table's GroupBy.
func groupsTable(sink *plan.Node) bool {
	return slices.ContainsFunc(sink.Upstream(), func(n *plan.Node) bool { return n.Retracts })
}
