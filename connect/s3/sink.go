// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/connect/internal/objects"
	"github.com/millrace/millrace/connect/s3/parquet"
)

// Layout holds the options for compression, directories and file rotation. See [fileopt.Layout] for its fields.
type Layout = fileopt.Layout

// A Sink writes each record's value to an object exactly once, and stores its offsets in the bucket.
type Sink struct {
	Location
	Format string `connect:"format" default:"jsonl" oneof:"jsonl,parquet" doc:"The format of the objects."`
	Layout
	Unfenced bool `connect:"unfenced" doc:"Write without If-Match, for servers that reject it. Then a task that has lost a partition may write records twice."`
}

// Check validates the options.
func (s Sink) Check() error { return errors.Join(s.check(), objects.Check(s.Format, s.Layout)) }

// FlushInterval returns the Layout's Interval as the default flush interval, because a flush is what closes the open
// objects.
func (s Sink) FlushInterval() time.Duration { return s.Interval }

// Open implements [connect.SinkConnector].
func (s Sink) Open(ctx context.Context, task *connect.Task) (connect.Writer, error) {
	b, err := s.connect()
	if err != nil {
		return nil, err
	}
	if b.prefix != "" && !strings.HasSuffix(b.prefix, "/") {
		b.prefix += "/"
	}
	// Check that the bucket exists, but ignore AccessDenied: an access key that is limited to a prefix may be denied
	// this request. If permissions are really missing, the writer's Resume reports it.
	exists, err := b.client.BucketExists(ctx, b.name)
	if err == nil && !exists {
		err = errors.New("there is no such bucket")
	}
	if err != nil && !hasCode(err, "AccessDenied") {
		b.close()
		return nil, b.failure("reach", "", err)
	}
	var format fileopt.Parquet
	if s.Format == "parquet" {
		format = parquet.Format{}
	}
	return objects.NewWriter(task, &store{bucket: b, log: task.Log, unfenced: s.Unfenced}, b.prefix, s.Layout, format), nil
}
