// SPDX-License-Identifier: Apache-2.0

package takeover

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A scan holds what has been learned so far from reading one partition of a store that Kafka Streams ("Java") wrote.
type scan struct {
	next, records int64
	rowTime       int64            // latest start of a window, or end of a session
	recordTime    int64            // latest timestamp of a record in the store
	plainKeys     bool             // some key is neither a window key nor a session key
	endsWithJava  bool             // Millrace did not write the last record
	bad           map[string]error // the unusable rows by key; a later record of the key removes its entry
}

type scanID struct {
	store string
	part  kafkaio.Partition
	topic [16]byte
}

// maxBad limits the size of scan.bad. A store with more unusable rows at one time is rejected, even if later records
// would replace them.
const maxBad = 100_000

// scanRows reads the rows of a store from its changelog, or from its source topic up to Java's committed offset.
func (s *survey) scanRows(ctx context.Context, st *store, topic string) error {
	st.scans = nil
	for _, p := range s.partitions(topic) {
		id := scanID{st.Name, p, s.topics[topic].ID}
		if s.scans[id] == nil {
			s.scans[id] = &scan{rowTime: plan.NoTime, recordTime: plan.NoTime, bad: map[string]error{}}
		}
		st.scans = append(st.scans, s.scans[id])
	}
	return s.eachPartition(ctx, topic, func(ctx context.Context, p kafkaio.Partition, have kafkaio.Range) error {
		c := st.scans[p.Num]
		if st.copied {
			have.End = min(have.End, s.offsets[p].Offset)
		}
		c.next = max(c.next, have.Start)
		if err := s.read(ctx, p, c.next, have.End, func(recs []plan.Raw) error { return c.add(st, p, recs) }); err != nil {
			return err
		}
		for _, bad := range c.bad {
			return bad
		}
		return nil
	})
}

func (c *scan) add(st *store, p kafkaio.Partition, recs []plan.Raw) error {
	for i := range recs {
		if err := c.addRow(st, p, &recs[i]); err != nil {
			return err
		}
	}
	last := recs[len(recs)-1]
	c.next = last.Offset + 1
	c.endsWithJava = !slices.ContainsFunc(last.Headers, func(h plan.Header) bool { return strings.HasPrefix(h.Key, "millrace.") })
	return nil
}

func (c *scan) addRow(st *store, p kafkaio.Partition, r *plan.Raw) error {
	// Skip records that are not rows. The key "clock" saves a store's stream time. Millrace wrote it, if the
	// application was taken over before and then rolled back to Java.
	if r.Key == nil || st.kind != statestore.KindKeyValue && string(r.Key) == "clock" {
		return nil
	}
	key, time, err := st.split(r.Key)
	if err != nil {
		return mismatchAt(p, r, err)
	}
	c.records++
	c.plainKeys = c.plainKeys || plainKey(r.Key)
	c.rowTime, c.recordTime = max(c.rowTime, time), max(c.recordTime, time, r.Timestamp)
	delete(c.bad, string(r.Key))
	if r.Value == nil {
		return nil
	}
	if err := st.check(p.Num, key, time, r); err != nil {
		if len(c.bad) == maxBad || errors.Is(err, schemabinding.ErrUnavailable) {
			return mismatchAt(p, r, err)
		}
		c.bad[string(r.Key)] = mismatchAt(p, r, err)
	}
	return nil
}
