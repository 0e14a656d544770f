// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/serdecore"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
)

// Found is the result of a search.
type Found struct {
	Records  []Record `json:"records"`
	Searched int64    `json:"searched"` // number of records examined
	// More is the value of the parameter "before" or "after" that continues the search. It is "" at the end.
	More string `json:"more"`
	Left int64  `json:"left"` // number of offsets that More leads to
	// TimedOut is true if the search ran out of time before it had enough records or reached the end.
	TimedOut bool `json:"timedOut,omitzero"`
	// Uncommitted is the number of offsets that were not searched because they follow the start of an open transaction.
	Uncommitted int64 `json:"uncommitted,omitzero"`
	// Undecoded is the number of records that could not be decoded, and did not match as bytes.
	Undecoded int64  `json:"undecoded,omitzero"`
	Warning   string `json:"warning,omitzero"` // why it is unknown which dead letters were replayed
}

// A search holds the parameters of a request for records. It goes either backwards from the newest records of a topic,
// or forwards from a position.
type search struct {
	topic     string
	partition int32  // -1: all
	key       []byte // the encoding of keyText
	keyText   string
	byKey     bool
	contains  []byte
	limit     int
	forward   bool
	offset    int64           // start offset, for a single partition
	since     time.Time       // start time, for all partitions
	at        map[int32]int64 // where an earlier search ended
	view
}

const (
	defaultRecords = 50
	maxRecords     = 1000
	maxBytes       = 8 << 20 // of the records in one response
	// maxKept bounds the bytes of the records that a search holds. A single larger record is shown without its content.
	maxKept = 32 << 20
)

func (c *Cluster) parse(topic string, values url.Values) (s search, err error) {
	s = search{topic: topic, partition: -1, limit: defaultRecords, offset: -1}
	s.view = view{Encodings: c.app.Encodings(topic), schemas: c.newSchemas()}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := values.Get(name)
		if err := s.set(name, v); err != nil {
			errs = append(errs, fmt.Errorf("%s=%s: %w", name, v, err))
		}
	}
	if s.offset >= 0 && s.partition < 0 {
		errs = append(errs, errors.New("an offset needs a partition"))
	}
	return s, errors.Join(errs...)
}

func (s *search) set(name, v string) (err error) {
	switch name {
	case "partition":
		var n int64
		if n, err = parseNumber(v, 32); err != nil || n < 0 {
			err = errors.New("want the number of a partition")
		}
		s.partition = int32(n)
	case "offset":
		s.forward = true
		if s.offset, err = parseNumber(v, 64); err != nil || s.offset < 0 {
			err = errors.New("want an offset")
		}
	case "since":
		s.forward = true
		s.since, err = reply.ParseTime(v, time.Now())
	case "before", "after":
		s.forward = name == "after"
		s.at, err = parseOffsets(v)
	case "key":
		keys := s.Keys
		if !keys.Valid() {
			keys = serdecore.Guess
		}
		s.byKey, s.keyText = true, v
		s.key, err = keys.FromText(v)
	case "text":
		if s.asText, err = strconv.ParseBool(v); err != nil {
			err = errors.New("want true or false")
		}
	case "contains":
		s.contains = []byte(v)
	case "limit":
		if s.limit, err = strconv.Atoi(v); err != nil || s.limit < 1 || s.limit > maxRecords {
			err = fmt.Errorf("want a number from 1 to %d", maxRecords)
		}
	default:
		err = errors.New("there is no such parameter")
	}
	return err
}

var thousands = regexp.MustCompile(`^\d{1,3}(,\d{3})+$`)

// parseNumber parses an integer, which may have commas between its thousands as in the pages.
func parseNumber(text string, bits int) (int64, error) {
	if text = strings.TrimSpace(text); thousands.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	return strconv.ParseInt(text, 10, bits)
}

// parseOffsets parses offsets by partition, as formatOffsets writes them.
func parseOffsets(text string) (map[int32]int64, error) {
	at := map[int32]int64{}
	for part := range strings.SplitSeq(text, ",") {
		p, o, _ := strings.Cut(part, ":")
		partition, err := strconv.ParseInt(p, 10, 32)
		offset, err2 := strconv.ParseInt(o, 10, 64)
		if err := errors.Join(err, err2); err != nil {
			return nil, errors.New("want PARTITION:OFFSET,...")
		}
		at[int32(partition)] = offset
	}
	return at, nil
}

func formatOffsets(at map[int32]int64) string {
	var parts []string
	for _, p := range slices.Sorted(maps.Keys(at)) {
		parts = append(parts, fmt.Sprintf("%d:%d", p, at[p]))
	}
	return strings.Join(parts, ",")
}

// Records searches a topic and responds with the records found.
func (c *Cluster) Records(w http.ResponseWriter, r *http.Request) {
	s, err := c.parse(r.PathValue("topic"), r.URL.Query())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	found, err := c.search(ctx, s)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	c.markReplayed(ctx, s.topic, found)
	reply.JSON(w, found)
}

var errNoPartition = errors.New("no such partition")

// A span is a range of offsets, including from and excluding to.
type span struct{ from, to int64 }

// partitions describes the topic of a search, with only the partitions that it covers.
func (c *Cluster) partitions(ctx context.Context, s *search) (*Detail, error) {
	d, err := c.describe(ctx, s.topic)
	if err != nil {
		return nil, err
	}
	if s.partition >= int32(len(d.Partitions)) {
		return nil, fmt.Errorf("%w: topic %q has %d partitions, so there is no partition %d", errNoPartition, s.topic, len(d.Partitions), s.partition)
	}
	if s.partition >= 0 {
		d.Partitions = d.Partitions[s.partition : s.partition+1]
	}
	return d, d.reachable()
}

// reachable returns an error if the offsets of a partition are unknown.
func (d *Detail) reachable() error {
	for _, p := range d.Partitions {
		if p.Start < 0 || p.Stable < 0 {
			return fmt.Errorf("partition %d has no reachable leader", p.Partition)
		}
	}
	return nil
}

// uncommitted returns the number of offsets that open transactions hold back.
func (d *Detail) uncommitted() (n int64) {
	for _, p := range d.Partitions {
		n += p.End - p.Stable
	}
	return n
}

// spans returns the range to search in each partition.
func (c *Cluster) spans(ctx context.Context, s *search, d *Detail) (map[int32]span, error) {
	since := map[int32]int64{}
	if !s.since.IsZero() {
		listed, err := c.adm.ListOffsetsAfterMilli(ctx, s.since.UnixMilli(), s.topic)
		if groups.ListingFailed(err) {
			return nil, err
		}
		for _, o := range listed[s.topic] {
			since[o.Partition] = o.Offset
		}
	}
	all := map[int32]span{}
	for _, p := range d.Partitions {
		in := span{p.Start, p.Stable}
		if at, ok := s.at[p.Partition]; ok && s.forward {
			in.from = at
		} else if ok {
			in.to = at
		}
		if at, ok := since[p.Partition]; ok {
			in.from = at
		}
		in.from, in.to = max(in.from, s.offset, p.Start), min(in.to, p.Stable)
		all[p.Partition] = in
	}
	return all, nil
}

// search reads ever larger offset ranges, one per round, until it has enough records, reaches the end, or times out.
func (c *Cluster) search(ctx context.Context, s search) (*Found, error) {
	d, err := c.partitions(ctx, &s)
	if err != nil {
		return nil, err
	}
	left, err := c.spans(ctx, &s, d)
	if err != nil {
		return nil, err
	}
	f := finder{search: s, kept: map[int32][]*kgo.Record{}, cut: map[int32]int64{}}
	step := int64(s.limit)
	if s.byKey || s.contains != nil {
		step = 10_000
	}
	searching, stop := context.WithTimeout(ctx, brokerTimeout/2)
	defer stop()
	timedOut := false
	for f.count() < s.limit && len(f.cut) == 0 && !timedOut {
		round := map[int32]span{}
		for p, in := range left {
			if in.from >= in.to {
				continue
			}
			if s.forward {
				round[p] = span{in.from, min(in.from+step, in.to)}
				left[p] = span{round[p].to, in.to}
			} else {
				round[p] = span{max(in.to-step, in.from), in.to}
				left[p] = span{in.from, round[p].from}
			}
		}
		if len(round) == 0 {
			break
		}
		searched, undecoded := f.searched, f.undecoded
		if err := c.read(searching, s.topic, round, func(r *kgo.Record) { f.look(ctx, r) }); err != nil {
			if ctx.Err() != nil || searching.Err() == nil {
				return nil, err
			}
			timedOut, f.searched, f.undecoded = true, searched, undecoded
			for p, in := range round { // the round is incomplete, so the next search repeats it
				f.forget(p, in)
				if s.forward {
					left[p] = span{in.from, left[p].to}
				} else {
					left[p] = span{left[p].from, in.to}
				}
			}
		}
		step *= 4
	}
	found := f.found(ctx, left)
	found.TimedOut, found.Uncommitted = timedOut, d.uncommitted()
	return found, nil
}

// matches reports whether r matches, as bytes or as it is shown. sure is false if r could not be decoded.
func (s *search) matches(ctx context.Context, r *kgo.Record) (match, sure bool) {
	if s.byKey {
		if match, sure := s.hasKey(ctx, r); !match {
			return false, sure
		}
	}
	if s.contains == nil || bytes.Contains(r.Key, s.contains) || bytes.Contains(r.Value, s.contains) {
		return true, true
	}
	for _, h := range r.Headers {
		if bytes.Contains(h.Value, s.contains) || strings.Contains(h.Key, string(s.contains)) {
			return true, true
		}
	}
	key, value := s.view.key(ctx, r), s.value(ctx, r)
	has := func(d datum) bool {
		return d.format != Null && (bytes.Contains(d.json, s.contains) || strings.Contains(d.text(), string(s.contains)))
	}
	return has(key) || has(value), key.err == nil && value.err == nil
}

func (s *search) hasKey(ctx context.Context, r *kgo.Record) (match, sure bool) {
	key, _, _ := s.row(r)
	if key != nil && bytes.Equal(key, s.key) || !s.Keys.Valid() && key != nil && string(key) == s.keyText {
		return true, true
	}
	if _, named := schemaOf(key); !named && lastHeader(r, schemabinding.KeyHeader) == nil {
		return false, true
	}
	d := s.view.key(ctx, r) // one key has an encoding for each version of its schema
	return d.format != Null && d.text() == s.keyText, d.err == nil
}
