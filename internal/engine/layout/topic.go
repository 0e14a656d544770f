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

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/topics"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// A document is an application's layout or the journal of a rescale. Each document has a topic of its own, whose last
// record holds it as gzipped JSON.

// maxDocument limits the decompressed size of a document.
const maxDocument = 256 << 20

// Create creates a topic for a document unless it exists, and waits until the brokers know it.
func Create(ctx context.Context, c kafkaio.Cluster, name string, replication int16) error {
	return CreateInternal(ctx, c, plan.Internal{Name: name, Changelog: true}, replication)
}

// CreateInternal is like [Create] for any internal topic with one partition.
func CreateInternal(ctx context.Context, c kafkaio.Cluster, in plan.Internal, replication int16) error {
	name, failed := in.Name, c.CreateTopics(ctx, []kafkaio.NewTopic{topics.NewInternal(in, 1, replication)})
	for {
		found, err := c.Topics(ctx, name)
		if len(found) > 0 { // the topic exists, so it does not matter if CreateTopics was denied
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
func Save(ctx context.Context, c kafkaio.Cluster, name string, value any) error {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := errors.Join(json.NewEncoder(z).Encode(value), z.Close()); err != nil {
		return err
	}
	return kafkaio.Send(ctx, c, func(producer kafkaio.Producer) error {
		return producer.Append(kafkaio.NewDest(name, 0), []byte("json.gz"), b.Bytes(), time.Now().UnixMilli(), nil)
	})
}

// ErrDamaged reports a stored value that cannot be decoded.
var ErrDamaged = errors.New("damaged")

// Load decodes the last record of a topic into value. found holds the topics that exist. If the topic is missing or
// empty, value is left unchanged.
func Load(ctx context.Context, c kafkaio.Cluster, name string, found map[string]kafkaio.Topic, value any) error {
	t, ok := found[name]
	if !ok {
		return nil
	}
	p := kafkaio.Partition{Topic: name}
	ranges, err := c.Ranges(ctx, []kafkaio.Partition{p})
	if err != nil {
		return err
	}
	last, err := kafkaio.Last(ctx, c, p, t.ID, ranges[p])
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
