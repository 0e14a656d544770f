// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/connect"
)

// A Sink writes the values of records to objects, each once, and keeps its offsets in the bucket.
type Sink struct {
	Location
	Format      string        `connect:"format" default:"jsonl" oneof:"jsonl,parquet" doc:"The format of the objects."`
	Compression string        `connect:"compression" alias:"s3.compression.type,parquet.codec" oneof:"none,gzip,snappy,zstd" doc:"For JSON lines none or gzip. Without it: none for JSON lines, snappy for Parquet."`
	Folders     string        `connect:"folders" default:"partition" oneof:"partition,month,day,hour" doc:"The folders below each topic's: by partition, or by the records' timestamps in UTC."`
	Metadata    bool          `connect:"metadata" doc:"Add __key, __partition, __offset and __timestamp to each row, and write tombstones too."`
	Bytes       int           `connect:"rotate.bytes" default:"67108864" doc:"An object ends at so many bytes of JSON, before compression."`
	Records     int           `connect:"rotate.records" alias:"flush.size" doc:"An object ends at so many records."`
	Interval    time.Duration `connect:"rotate.interval.ms" alias:"rotate.schedule.interval.ms" default:"1m" doc:"All objects end so often."`
	Buffer      int           `connect:"buffer.bytes" default:"268435456" doc:"When a task holds so many bytes, its largest objects end."`
	Unfenced    bool          `connect:"unfenced" doc:"Write without If-Match, for servers that refuse it. Then a task that has lost a partition may write records twice."`
}

const largestObject = 1 << 30 // well below the 5 GiB of one request

// Check returns what is wrong with the options.
func (s Sink) Check() error {
	errs := []error{s.check()}
	if s.Format == "jsonl" && (s.Compression == "snappy" || s.Compression == "zstd") {
		errs = append(errs, fmt.Errorf("compression: JSON lines take none or gzip, not %s", s.Compression))
	}
	if s.Bytes < 0 || s.Bytes > largestObject {
		errs = append(errs, fmt.Errorf("rotate.bytes: %d is not between 1 and %d", s.Bytes, largestObject))
	}
	if s.Records < 0 || s.Buffer < 0 {
		errs = append(errs, errors.New("rotate.records and buffer.bytes can't be negative"))
	}
	return errors.Join(errs...)
}

// FlushInterval returns Interval, since each flush ends all objects.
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
	// A key that is limited to a prefix may not ask about the bucket, and Resume shows what it lacks.
	exists, err := b.client.BucketExists(ctx, b.name)
	if err == nil && !exists {
		err = errors.New("there is no such bucket")
	}
	if err != nil && !hasCode(err, "AccessDenied") {
		b.close()
		return nil, b.failure("reach", "", err)
	}
	return newWriter(s, task, b), nil
}
