// SPDX-License-Identifier: Apache-2.0

package layout

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/millrace/millrace/internal/backoff"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
	"github.com/millrace/millrace/internal/runtime/topics"
)

// The layout, and the journal of a rescale, are each the last record of a topic: JSON, compressed by gzip.

// maxDocument bounds such a value when it is unpacked.
const maxDocument = 256 << 20

// Create makes such a topic unless it exists, and waits until it is known.
func Create(ctx context.Context, c link.Cluster, name string, replication int16) error {
	failed := c.CreateTopics(ctx, []link.NewTopic{topics.NewInternal(plan.Internal{Name: name, Changelog: true}, 1, replication)})
	for {
		found, err := c.Topics(ctx, name)
		if len(found) > 0 { // also for a user who may not create it
			return nil
		}
		if err := cmp.Or(failed, err); err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, 20*time.Millisecond); err != nil {
			return err
		}
	}
}

// Save appends a value to a topic.
func Save(ctx context.Context, c link.Cluster, name string, value any) error {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := errors.Join(json.NewEncoder(z).Encode(value), z.Close()); err != nil {
		return err
	}
	return link.Send(ctx, c, func(lane link.Lane) error {
		return lane.Append(link.NewDest(name, 0), []byte("json.gz"), b.Bytes(), time.Now().UnixMilli(), nil)
	})
}

// ErrDamaged says that a value was read, and makes no sense.
var ErrDamaged = errors.New("damaged")

// Load reads the last value of a topic. If the topic is not among those found, or is empty, value stays as it is.
func Load(ctx context.Context, c link.Cluster, name string, found map[string]link.Topic, value any) error {
	t, ok := found[name]
	if !ok {
		return nil
	}
	p := link.Partition{Topic: name}
	ranges, err := c.Ranges(ctx, []link.Partition{p})
	if err != nil {
		return err
	}
	last, err := link.Last(ctx, c, p, t.ID, ranges[p])
	if err != nil || last == nil {
		return err
	}
	z, err := gzip.NewReader(bytes.NewReader(last.Value))
	if err == nil {
		err = json.NewDecoder(io.LimitReader(z, maxDocument)).Decode(value)
	}
	if err != nil {
		return fmt.Errorf("record %d of topic %q is %w: %w", last.Offset, name, ErrDamaged, err)
	}
	return nil
}
