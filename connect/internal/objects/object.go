// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"bytes"
	"fmt"
	"net/url"
	"path"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/internal/encoding/formats"
)

// A folder identifies the directory that a record is written to.
type folder struct {
	topic string
	start int64 // start of the month, day or hour, in seconds since the Unix epoch
}

func folderOf(r *connect.Record, by string) folder {
	t := time.UnixMilli(r.Timestamp).UTC()
	switch by {
	case "hour":
		return folder{r.Topic, t.Truncate(time.Hour).Unix()}
	case "day":
		return folder{r.Topic, t.Truncate(24 * time.Hour).Unix()}
	case "month":
		return folder{r.Topic, time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, time.UTC).Unix()}
	}
	return folder{topic: r.Topic}
}

// An object is a file that has not been written yet. It buffers, as JSON lines, the uncommitted records of one
// partition that belong in one directory.
type object struct {
	folder
	first  int64          // offset of the first record
	schema fileopt.Schema // nil unless the format is Parquet
	chunks [][]byte       // each holds whole lines and never grows, so add can report exact memory use
	size   int
	count  int
}

// add appends a row, and returns the number of bytes that it allocated.
func (o *object) add(row []byte) (grown int) {
	const smallest, largest = 4 << 10, 1 << 20
	last := len(o.chunks) - 1
	if last < 0 || cap(o.chunks[last])-len(o.chunks[last]) <= len(row) {
		grown = max(len(row)+1, min(max(o.size, smallest), largest))
		o.chunks, last = append(o.chunks, make([]byte, 0, grown)), last+1
	}
	o.chunks[last] = append(append(o.chunks[last], row...), '\n')
	o.size, o.count = o.size+len(row)+1, o.count+1
	return grown
}

func (o *object) rows(yield func([]byte) bool) {
	for _, chunk := range o.chunks {
		for line := range bytes.Lines(chunk) {
			if !yield(line) {
				return
			}
		}
	}
}

func (o *object) encode(compression string) ([]byte, error) {
	var out bytes.Buffer
	switch {
	case o.schema != nil:
		err := o.schema.Write(&out, o.rows, compression)
		return out.Bytes(), err
	case compression == "gzip":
		return formats.Gzip(o.chunks...), nil
	}
	return bytes.Join(o.chunks, nil), nil
}

// path returns the object's key relative to the sink's prefix, without an extension. Within a directory, the keys of
// one partition's objects sort by offset.
func (o *object) path(by, prefix string, from connect.Partition, generation int) string {
	below := ""
	for _, p := range periods[:depth[by]] {
		below = path.Join(below, prefix+p.label+"="+time.Unix(o.start, 0).UTC().Format(p.layout))
	}
	if below == "" {
		below = fmt.Sprintf("%spartition=%d", prefix, from.Number)
	}
	again := ""
	if generation > 0 {
		again = fmt.Sprintf("g%04d+", generation)
	}
	return fmt.Sprintf("%s/%s/%s+%d+%s%020d", url.PathEscape(o.topic), below, from.Topic, from.Number, again, o.first)
}
