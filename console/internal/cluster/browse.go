// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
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

// A Record is a record of a topic.
type Record struct {
	Partition int32          `json:"partition"`
	Offset    int64          `json:"offset"`
	Timestamp int64          `json:"timestamp"`
	Key       jsontext.Value `json:"key"`
	Value     jsontext.Value `json:"value"`
	Headers   []Header       `json:"headers,omitzero"`
	Bytes     int            `json:"bytes"` // of key and value
	// Error says why the key or value could not be decoded with the application's serde. Its format is then guessed.
	Error string `json:"error,omitzero"`
}

// A Header is a header of a Record.
type Header struct {
	Name  string         `json:"name"`
	Value jsontext.Value `json:"value"`
}

// Found is the result of a search.
type Found struct {
	Records  []Record `json:"records"`
	Searched int64    `json:"searched"` // number of records examined
	// More is the value of the parameter "before" or "after" that continues the search. It is "" at the end.
	More string `json:"more"`
}

// A search holds the parameters of a request for records. It goes either backwards from the newest records of a topic,
// or forwards from a position.
type search struct {
	topic        string
	partition    int32 // -1: all
	key          []byte
	byKey        bool
	contains     []byte
	limit        int
	forward      bool
	offset       int64           // start offset, for a single partition
	since        time.Time       // start time, for all partitions
	at           map[int32]int64 // where an earlier search ended
	keys, values serdecore.Text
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
	s.keys, s.values = c.texts(topic)
	if !s.keys.Valid() {
		s.keys, s.values = serdecore.Guess, serdecore.Guess
	}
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
		if n, err = strconv.ParseInt(v, 10, 32); err != nil || n < 0 {
			err = errors.New("want the number of a partition")
		}
		s.partition = int32(n)
	case "offset":
		s.forward = true
		if s.offset, err = strconv.ParseInt(v, 10, 64); err != nil || s.offset < 0 {
			err = errors.New("want an offset")
		}
	case "since":
		s.forward = true
		s.since, err = reply.ParseTime(v, time.Now())
	case "before", "after":
		s.forward = name == "after"
		s.at, err = parseOffsets(v)
	case "key":
		s.byKey = true
		s.key, err = s.keys.FromText(v)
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
	reply.JSON(w, found)
}

var errNoPartition = errors.New("no such partition")

// A span is a range of offsets, including from and excluding to.
type span struct{ from, to int64 }

// spans returns the range to search in each partition.
func (c *Cluster) spans(ctx context.Context, s *search) (map[int32]span, error) {
	d, err := c.describe(ctx, s.topic)
	if err != nil {
		return nil, err
	}
	if s.partition >= int32(len(d.Partitions)) {
		return nil, fmt.Errorf("%w: topic %q has %d partitions, so there is no partition %d", errNoPartition, s.topic, len(d.Partitions), s.partition)
	}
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
		if s.partition >= 0 && p.Partition != s.partition {
			continue
		}
		if p.Start < 0 || p.End < 0 {
			return nil, fmt.Errorf("partition %d has no reachable leader", p.Partition)
		}
		in := span{p.Start, p.End}
		if at, ok := s.at[p.Partition]; ok && s.forward {
			in.from = at
		} else if ok {
			in.to = at
		}
		if at, ok := since[p.Partition]; ok {
			in.from = at
		}
		in.from, in.to = max(in.from, s.offset, p.Start), min(in.to, p.End)
		all[p.Partition] = in
	}
	return all, nil
}

// search reads ever larger offset ranges, one per round, until it has enough records, reaches the end, or times out.
func (c *Cluster) search(ctx context.Context, s search) (*Found, error) {
	left, err := c.spans(ctx, &s)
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
	for f.count() < s.limit && len(f.cut) == 0 && searching.Err() == nil {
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
		if err := c.read(searching, s.topic, round, f.look); err != nil {
			if ctx.Err() != nil || searching.Err() == nil {
				return nil, err
			}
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
	return f.found(left), nil
}

// A finder collects the matches of a search.
type finder struct {
	search
	kept map[int32][]*kgo.Record // in the order of their offsets
	// cut holds, for each partition, the offset of the first match in search order that did not fit into kept.
	cut      map[int32]int64
	bytes    int // the size of the records in kept
	searched int64
}

func (f *finder) count() int {
	n := 0
	for _, kept := range f.kept {
		n += len(kept)
	}
	return n
}

func (f *finder) forget(p int32, in span) {
	f.kept[p] = slices.DeleteFunc(f.kept[p], func(r *kgo.Record) bool { return r.Offset >= in.from && r.Offset < in.to })
}

// look keeps r if it matches. It keeps at most limit records per partition, and at most maxKept bytes in all.
func (f *finder) look(r *kgo.Record) {
	f.searched++
	if at, ok := f.cut[r.Partition]; ok && f.forward && r.Offset > at || !f.matches(r) {
		return
	}
	kept := f.kept[r.Partition]
	i, _ := slices.BinarySearchFunc(kept, r.Offset, func(r *kgo.Record, offset int64) int { return cmp.Compare(r.Offset, offset) })
	f.kept[r.Partition], f.bytes = slices.Insert(kept, i, detached(r)), f.bytes+bytesOf(r)
	if len(kept) == f.limit {
		f.drop(r.Partition)
	}
	for f.bytes > maxKept && f.count() > 1 {
		var last *kgo.Record
		for _, kept := range f.kept {
			if len(kept) > 0 && (last == nil || f.compare(kept[f.farthest(kept)], last) > 0) {
				last = kept[f.farthest(kept)]
			}
		}
		f.drop(last.Partition)
	}
}

// farthest returns the index of a partition's last kept record in search order.
func (f *finder) farthest(kept []*kgo.Record) int {
	if f.forward {
		return len(kept) - 1
	}
	return 0
}

// drop removes a partition's last kept record in search order. The next search will find it again.
func (f *finder) drop(p int32) {
	kept := f.kept[p]
	i := f.farthest(kept)
	f.cut[p], f.bytes = kept[i].Offset, f.bytes-bytesOf(kept[i])
	f.kept[p] = slices.Delete(kept, i, i+1)
}

func bytesOf(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

// detached returns a copy of r that does not keep r's whole batch in memory. A record larger than maxKept is not
// copied, because it will be the only record kept.
func detached(r *kgo.Record) *kgo.Record {
	if bytesOf(r) > maxKept {
		return r
	}
	own := &kgo.Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		own.Headers = append(own.Headers, kgo.RecordHeader{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)})
	}
	return own
}

// compare orders records as they are shown.
func (s *search) compare(a, b *kgo.Record) int {
	order := cmp.Or(a.Timestamp.Compare(b.Timestamp), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	if s.forward {
		return order
	}
	return -order
}

func (s *search) matches(r *kgo.Record) bool {
	if s.byKey && !bytes.Equal(r.Key, s.key) {
		return false
	}
	if s.contains == nil || bytes.Contains(r.Key, s.contains) || bytes.Contains(r.Value, s.contains) {
		return true
	}
	for _, h := range r.Headers {
		if bytes.Contains(h.Value, s.contains) || strings.Contains(h.Key, string(s.contains)) {
			return true
		}
	}
	shown := s.show(r)
	return bytes.Contains(shown.Key, s.contains) || bytes.Contains(shown.Value, s.contains)
}

// found builds the result: it sorts the matches by time and sets the position of the next search. Its argument holds
// the ranges that were not searched.
func (f *finder) found(left map[int32]span) *Found {
	var all []*kgo.Record
	for _, kept := range f.kept {
		all = append(all, kept...)
	}
	slices.SortFunc(all, f.compare)
	out, size, shown := &Found{Records: []Record{}, Searched: f.searched}, 0, 0
	for _, r := range all {
		if size += len(r.Key) + len(r.Value); shown == f.limit || size > maxBytes && shown > 0 {
			break
		}
		shown++
		out.Records = append(out.Records, f.show(r))
	}
	next := map[int32]int64{}
	for p, in := range left {
		if next[p] = in.to; f.forward {
			next[p] = in.from
		}
		if at, ok := f.cut[p]; ok {
			f.leave(next, p, at)
		}
	}
	for _, r := range all[shown:] {
		f.leave(next, r.Partition, r.Offset)
	}
	for p, in := range left {
		if f.forward && next[p] < in.to || !f.forward && next[p] > in.from {
			out.More = formatOffsets(next)
		}
	}
	return out
}

// leave moves a partition's position in next back, if needed, so that the next search covers the given offset.
func (f *finder) leave(next map[int32]int64, partition int32, offset int64) {
	if f.forward {
		next[partition] = min(next[partition], offset)
	} else {
		next[partition] = max(next[partition], offset+1)
	}
}

// show converts a record to its JSON form.
func (s *search) show(r *kgo.Record) Record {
	out := Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Bytes: len(r.Key) + len(r.Value)}
	if bytesOf(r) > maxKept {
		out.Key, out.Value = jsontext.Value("null"), jsontext.Value("null")
		out.Error = fmt.Sprintf("the record has more than %d MiB, and is not shown", maxKept>>20)
		return out
	}
	var why, why2 error
	out.Key, why = shownWith(s.keys, r.Key, r.Headers, schemabinding.KeyHeader)
	out.Value, why2 = shownWith(s.values, r.Value, r.Headers, schemabinding.ValueHeader)
	if err := errors.Join(why, why2); err != nil {
		out.Error = err.Error()
	}
	for _, h := range r.Headers {
		value, _ := shown(serdecore.Guess, h.Value)
		out.Headers = append(out.Headers, Header{strings.ToValidUTF8(h.Key, "\uFFFD"), value})
	}
	return out
}

// shownWith is like the function shown, for a key or value whose schema may be named in a record header.
func shownWith(t serdecore.Text, src []byte, headers []kgo.RecordHeader, name string) (jsontext.Value, error) {
	v, err := shown(t, src)
	for _, h := range slices.Backward(headers) {
		if err != nil && h.Key == name {
			if whole, err := t.ToJSON(slices.Concat(h.Value, src)); err == nil {
				return whole, nil
			}
			break
		}
	}
	return v, err
}

// shown decodes src with t. If that fails, it returns a guess at the format along with the error.
func shown(t serdecore.Text, src []byte) (jsontext.Value, error) {
	v, err := t.ToJSON(src)
	if err != nil {
		v, _ = serdecore.Guess.ToJSON(src)
	}
	return v, err
}
