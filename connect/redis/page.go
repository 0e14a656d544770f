// SPDX-License-Identifier: Apache-2.0

package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"

	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect"
)

// A stream is a Redis stream that a task reads.
type stream struct {
	key      string
	part     connect.Part
	position position
	begun    bool // a position is stored for the stream
}

// A page holds the next entries of a stream, and the stream's state at the same moment.
type page struct {
	entries       []entry
	exists        bool
	first, last   id    // the IDs of the first remaining entry and of the last entry ever added
	length, added int64 // the number of entries in the stream now, and the number ever added
}

type entry struct {
	id    id
	pairs []string // fields and values
}

const pageSize = 1000

func readPages(ctx context.Context, client *goredis.Client, streams []*stream) ([]page, error) {
	tx := client.TxPipeline()
	var infos, reads []*goredis.Cmd
	for _, st := range streams {
		infos = append(infos, tx.Do(ctx, "XINFO", "STREAM", st.key))
		reads = append(reads, tx.Do(ctx, "XRANGE", st.key, "("+st.position.ID.String(), "+", "COUNT", pageSize))
	}
	if _, err := tx.Exec(ctx); err != nil && !missing(err) && !goredis.HasErrorPrefix(err, "WRONGTYPE") {
		return nil, fmt.Errorf("read streams: %w", err)
	}
	pages := make([]page, len(streams))
	for i, st := range streams {
		if missing(infos[i].Err()) {
			continue
		}
		err := pages[i].readInfo(infos[i])
		if err == nil {
			err = pages[i].readEntries(reads[i])
		}
		if err != nil {
			return nil, fmt.Errorf("read stream %q: %w", st.key, err)
		}
	}
	return pages, nil
}

func missing(err error) bool { return goredis.HasErrorPrefix(err, "no such key") }

func (p *page) readInfo(reply *goredis.Cmd) error {
	pairs, err := reply.Slice()
	if err != nil {
		return err
	}
	info := map[string]any{}
	for pair := range slices.Chunk(pairs, 2) {
		name, _ := pair[0].(string)
		info[name] = pair[len(pair)-1]
	}
	if p.added, p.exists = info["entries-added"].(int64); !p.exists {
		return errors.New("the source needs Redis 7 or newer, which counts a stream's entries")
	}
	p.length, _ = info["length"].(int64)
	if p.length > 0 {
		first, err := entryOf(info["first-entry"])
		if p.first = first.id; err != nil {
			return err
		}
	}
	last, _ := info["last-generated-id"].(string)
	return p.last.UnmarshalText([]byte(last))
}

func (p *page) readEntries(reply *goredis.Cmd) error {
	entries, err := reply.Slice()
	p.entries = make([]entry, len(entries))
	for i := 0; i < len(entries) && err == nil; i++ {
		p.entries[i], err = entryOf(entries[i])
	}
	return err
}

func entryOf(reply any) (e entry, err error) {
	both, _ := reply.([]any)
	if len(both) != 2 {
		return e, errReply
	}
	text, _ := both[0].(string)
	pairs, _ := both[1].([]any)
	if len(pairs) == 0 || len(pairs)%2 != 0 {
		return e, errReply
	}
	e.pairs = make([]string, len(pairs))
	for i := range pairs {
		e.pairs[i], _ = pairs[i].(string)
	}
	return e, e.id.UnmarshalText([]byte(text))
}
