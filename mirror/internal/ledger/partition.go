// SPDX-License-Identifier: Apache-2.0

package ledger

import (
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"github.com/millrace/millrace/internal/kafka/topicidentity"
)

// A Position is how far a partition has been copied.
type Position struct {
	SourceID, TargetID [16]byte             // the ids of the two topics; zero on clusters without topic ids
	Witness            topicidentity.Record // a known source record, to detect a recreated topic that has no id
	Next               int64                // the next source offset to copy
	Started            bool                 // copying has begun, so a log start offset beyond Next means lost records
	Epoch              int32                // the leader epoch of the source record before Next, or -1
	Latest             int64                // the timestamp of the last batch that was copied, in ms
	Lost               int64                // offsets that the source deleted before they were copied
	Resets             int64                // how often a topic was recreated or the source was truncated
	Problem            string               // why copying is blocked, or ""
}

// A Point pairs a source offset (Up) with a target offset (Down).
type Point struct{ Up, Down int64 }

// pageRuns is the number of runs that fill a page.
const pageRuns = 64

// A page is one piece of the mapping from source offsets to target offsets. It covers the records copied between two
// points, and stores them as runs. A run is a series of records whose offsets are consecutive in both the source and
// the target. It is encoded as three uvarints: the number of source offsets skipped since the previous run, the number
// of target offsets skipped, and the run's length.
type page struct {
	from, end Point
	data      []byte
	runs      int
	last      int64 // length of the last run
	changed   bool
}

func (g *page) add(at Point, n int64) {
	if at == g.end && g.runs > 0 {
		var old [binary.MaxVarintLen64]byte
		g.data = g.data[:len(g.data)-binary.PutUvarint(old[:], uint64(g.last))]
		g.last += n
	} else {
		g.data = binary.AppendUvarint(binary.AppendUvarint(g.data, uint64(at.Up-g.end.Up)), uint64(at.Down-g.end.Down))
		g.runs, g.last = g.runs+1, n
	}
	g.data = binary.AppendUvarint(g.data, uint64(g.last))
	g.end, g.changed = Point{at.Up + n, at.Down + n}, true
}

// all yields the start and the length of each run.
func (g *page) all() iter.Seq2[Point, int64] {
	return func(yield func(Point, int64) bool) {
		for r, at := (reader{src: g.data}), g.from; len(r.src) > 0; {
			at = Point{at.Up + r.count(), at.Down + r.count()}
			n := r.count()
			if r.failed || !yield(at, n) {
				return
			}
			at = Point{at.Up + n, at.Down + n}
		}
	}
}

// A Partition holds the position of a source partition, and the mapping from its offsets to target offsets.
type Partition struct {
	Position

	pages   []page   // sorted by offset; contiguous, except where Trim has dropped pages
	dropped []int64  // keys of pages whose removal is not saved yet
	saved   Position // the position that AppendChanges last saved
}

// End returns the offsets after the last copied record.
func (p *Partition) End() Point {
	if len(p.pages) == 0 {
		return Point{}
	}
	return p.pages[len(p.pages)-1].end
}

// Add notes that n records with consecutive offsets were copied. The Point at holds the offsets of the first record,
// neither of which may be before [Partition.End].
func (p *Partition) Add(at Point, n int64) {
	if last := len(p.pages) - 1; last < 0 || p.pages[last].runs >= pageRuns && at != p.End() {
		p.pages = append(p.pages, page{from: p.End(), end: p.End()})
	}
	p.pages[len(p.pages)-1].add(at, n)
}

// Reset discards the mapping, and starts a new one at the Point from. Earlier offsets can no longer be translated.
func (p *Partition) Reset(from Point) {
	p.drop(0, len(p.pages))
	p.pages = []page{{from: from, end: from, changed: true}}
}

func (p *Partition) drop(from, to int) {
	for _, g := range p.pages[from:to] {
		p.dropped = append(p.dropped, g.from.Up)
	}
	p.pages = slices.Delete(p.pages, from, to)
}

// Trim limits the size of the mapping. It drops the pages before the source's log start offset. If the number of pages
// still exceeds the limit (most, which must be 4 or more), it drops pages from the older half. It chooses them so that
// the gaps in the mapping are small for recent offsets, and larger for old ones.
func (p *Partition) Trim(logStart int64, most int) {
	p.drop(0, sort.Search(max(len(p.pages)-1, 0), func(i int) bool { return p.pages[i].end.Up >= logStart }))
	for len(p.pages) > most {
		harm := func(i int) float64 {
			return float64(p.pages[i+1].from.Up-p.pages[i-1].end.Up) / float64(p.End().Up-p.pages[i].from.Up)
		}
		least := 1
		for i := 2; i < len(p.pages)/2; i++ {
			if harm(i) < harm(least) {
				least = i
			}
		}
		p.drop(least, least+1)
	}
}

// A Fit is the accuracy of a translated offset.
type Fit int

const (
	// Unknown is for an offset before all pages. It has no translation.
	Unknown Fit = iota
	// Earlier is for an offset in a dropped page. A consumer at the translated offset reads some records again.
	Earlier
	// Exact is for an offset that translates to exactly the next unread record.
	Exact
	// AtEnd is for an offset after the last copied record.
	AtEnd
)

// Forward translates a consumer's source offset to the target offset of its first unread record.
func (p *Partition) Forward(up int64) (down int64, _ Fit) {
	return p.translate(up, func(at Point) (int64, int64) { return at.Up, at.Down })
}

// Back translates a consumer's target offset to the source offset of its first unread record.
func (p *Partition) Back(down int64) (up int64, _ Fit) {
	up, fit := p.translate(down, func(at Point) (int64, int64) { return at.Down, at.Up })
	if fit == AtEnd {
		up = max(up, p.Next)
	}
	return up, fit
}

func (p *Partition) translate(offset int64, sides func(Point) (here, there int64)) (int64, Fit) {
	if len(p.pages) == 0 {
		return 0, AtEnd
	}
	after := sort.Search(len(p.pages), func(i int) bool {
		here, _ := sides(p.pages[i].from)
		return here > offset
	})
	if after == 0 {
		return 0, Unknown
	}
	g := &p.pages[after-1]
	for at, n := range g.all() {
		if here, there := sides(at); offset < here+n {
			return there + max(offset-here, 0), Exact
		}
	}
	_, there := sides(g.end)
	if after == len(p.pages) {
		return there, AtEnd
	}
	return there, Earlier
}
