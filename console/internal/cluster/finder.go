// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A finder collects the matches of a search.
type finder struct {
	search
	kept map[int32][]*kgo.Record // in the order of their offsets
	// cut holds, for each partition, the offset of the first match in search order that did not fit into kept.
	cut                 map[int32]int64
	bytes               int // the size of the records in kept
	searched, undecoded int64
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
func (f *finder) look(ctx context.Context, r *kgo.Record) {
	f.searched++
	if at, ok := f.cut[r.Partition]; ok && f.forward && r.Offset > at {
		return
	}
	if match, sure := f.matches(ctx, r); !match {
		if !sure {
			f.undecoded++
		}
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
	own := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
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

// merged returns the kept records in the order in which they are shown: by time, but never against the order of their
// partition, because the next page continues at one offset in each partition.
func (f *finder) merged() []*kgo.Record {
	// A record is due as soon as any record behind it in its partition is.
	type ranked struct{ record, due *kgo.Record }
	var all []ranked
	for _, kept := range f.kept {
		if kept = slices.Clone(kept); !f.forward {
			slices.Reverse(kept)
		}
		own := make([]ranked, len(kept))
		for i, r := range slices.Backward(kept) {
			if own[i] = (ranked{r, r}); i+1 < len(own) && f.compare(own[i+1].due, r) < 0 {
				own[i].due = own[i+1].due
			}
		}
		all = append(all, own...)
	}
	slices.SortStableFunc(all, func(a, b ranked) int { return f.compare(a.due, b.due) })
	records := make([]*kgo.Record, len(all))
	for i, r := range all {
		records[i] = r.record
	}
	return records
}

// found builds the result, and sets the position of the next search. left holds the ranges that were not searched.
func (f *finder) found(ctx context.Context, left map[int32]span) *Found {
	all := f.merged()
	out, size, shown := &Found{Records: []Record{}, Searched: f.searched, Undecoded: f.undecoded}, 0, 0
	for _, r := range all {
		if size += len(r.Key) + len(r.Value); shown == f.limit || size > maxBytes && shown > 0 {
			break
		}
		shown++
		out.Records = append(out.Records, f.show(ctx, r))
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
		if f.forward {
			out.Left += max(in.to-next[p], 0)
		} else {
			out.Left += max(next[p]-in.from, 0)
		}
	}
	if out.Left > 0 {
		out.More = formatOffsets(next)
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
