// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/connect/internal/sourcefile"
	"github.com/millrace/millrace/connect/s3/internal/columnar"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Reading holds the options for parsing files. See [fileopt.Reading] for its fields.
type Reading = fileopt.Reading

// A Source reads the objects whose names begin with a prefix. A row of CSV or Parquet is sent as a JSON object.
type Source struct {
	Location
	Format string `connect:"format" default:"auto" oneof:"auto,lines,csv,jsonl,json,parquet" doc:"The format; auto uses each object's extension."`
	Reading
	Follow bool          `connect:"follow" doc:"Keep watching for new objects."`
	Poll   time.Duration `connect:"poll.interval.ms" default:"30s" doc:"The pause between two listings, when following."`
}

// Check validates the options.
func (s Source) Check() error { return errors.Join(s.check(), formats.Check(s.Format, s.Reading)) }

// A place records how far an object was read. For a Parquet object, the field Line counts rows.
type place struct {
	formats.Position
	ETag  string `json:"etag"`
	Whole bool   `json:"whole,omitempty"`
}

// A scan is one run of a source's task.
type scan struct {
	Source
	task   *connect.Task
	out    connect.Output
	bucket *bucket
	reader *formats.Reader
	keys   *formats.Keys
	bad    map[string]string // the ETags of objects that were rejected as a whole
	// archived holds the ETags of objects that were rejected because they are in an archive storage class. Unlike bad
	// objects, they are retried at each poll, because restoring an object does not change its ETag.
	archived map[string]string
}

// Follows implements [connect.Follower].
func (s Source) Follows() bool { return s.Follow }

// Read implements [connect.SourceConnector].
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	b, err := s.connect()
	if err != nil {
		return err
	}
	defer b.close()
	sc := &scan{s, task, out, b, formats.NewReader(task.Log, s.Format, s.Reading), formats.NewKeys(s.Key), map[string]string{}, map[string]string{}}
	for {
		found, err := sc.round(ctx)
		switch {
		case err != nil:
			return err
		case !s.Follow && found == 0:
			return fmt.Errorf("%s: no object found", b.url(b.prefix))
		case !s.Follow:
			return nil
		}
		if backoff.Sleep(ctx, s.Poll) != nil {
			return ctx.Err()
		}
	}
}

// round lists all objects and sends the new data. It always lists from the start, because a new object's name may sort
// before the names already seen.
func (s *scan) round(ctx context.Context) (found int, _ error) {
	defer s.reader.Close()
	err := s.bucket.list(ctx, s.bucket.prefix, func(info minio.ObjectInfo) error {
		if hidden(s.bucket.prefix, info.Key) {
			return nil
		}
		found++
		part := connect.PartOf("object", s.bucket.url(info.Key))
		if etag, bad := s.bad[info.Key]; info.Size == 0 || !s.task.Owns(part) || bad && etag == info.ETag {
			return nil
		}
		err := s.read(ctx, part, info)
		if hasCode(err, isArchived) {
			err = s.rejectArchived(info, err)
		} else if _, ok := errors.AsType[*formats.FileError](err); ok {
			s.bad[info.Key] = info.ETag
			err = s.task.Reject(connect.Record{Key: []byte(s.bucket.url(info.Key))}, err)
		}
		if err != nil {
			return err
		}
		return s.out.Commit() // commit now, because the next request may take long
	})
	return found, err
}

// isArchived is the error code for reading an archived object, as in Glacier.
const isArchived = "InvalidObjectState"

// rejectArchived rejects an archived object, once per run. It stores no position, so that the object is read once it
// has been restored.
func (s *scan) rejectArchived(info minio.ObjectInfo, cause error) error {
	if etag, rejected := s.archived[info.Key]; rejected && etag == info.ETag {
		return nil
	}
	s.archived[info.Key] = info.ETag
	name := s.bucket.url(info.Key)
	return s.task.Reject(connect.Record{Key: []byte(name)}, fmt.Errorf("%s is archived, and can be read only after a restore: %w", name, cause))
}

// hidden reports whether the source skips an object. It skips directory markers. Like Hadoop's tools, it also skips
// keys with a path element below the prefix that starts with "_" or ".", such as _SUCCESS, _temporary/, .part.crc and
// the state directory of the S3 sink.
func hidden(prefix, key string) bool {
	names := strings.Split(strings.TrimPrefix(key, prefix[:strings.LastIndexByte(prefix, '/')+1]), "/")
	if !strings.HasSuffix(prefix, "/") && prefix != "" {
		names = names[1:] // the user named this element in the prefix
	}
	return strings.HasSuffix(key, "/") || slices.ContainsFunc(names, func(name string) bool {
		return strings.HasPrefix(name, "_") || strings.HasPrefix(name, ".")
	})
}

func (s *scan) read(ctx context.Context, part connect.Part, info minio.ObjectInfo) error {
	var at place
	if _, err := s.out.Position(part, &at); err != nil {
		return err
	}
	same := at.ETag == info.ETag
	if same && at.Whole {
		s.reader.Remember(at.Position)
		return nil
	}
	content := &download{get: s.bucket.ranges(ctx, info), size: info.Size}
	defer content.Close()
	name := s.bucket.url(info.Key)
	send := func() error { return s.sendText(ctx, name, content, &at, same, part) }
	if s.Format == "parquet" || s.Format == formats.Auto && strings.HasSuffix(strings.ToLower(name), ".parquet") {
		if !same {
			at.Position = formats.Position{}
		}
		send = func() error { return s.sendParquet(name, content, &at, part) }
	}
	at.ETag, at.Whole = info.ETag, false
	err := send()
	if errors.Is(err, formats.ErrReplaced) {
		return err // keep the old ETag, so that the next run detects the replacement again
	}
	if hasCode(err, "NoSuchKey") {
		s.task.Log.Warn("an object was deleted before it was read to its end", "object", name)
		err = nil
	} else {
		at.Whole = err == nil
	}
	if _, ok := errors.AsType[*formats.FileError](err); err == nil || ok {
		if err := s.out.Mark(part, at); err != nil {
			return err
		}
	}
	return err
}

// sendText sends an object in a text format. It updates *at with its progress, even after an error. The flag same means
// that the object still has the ETag that was stored with the position.
func (s *scan) sendText(ctx context.Context, name string, content *download, at *place, same bool, part connect.Part) error {
	file := formats.File{Name: name, Content: content}
	err := s.reader.Open(file, at.Position, !same)
	continues := err == nil && !same && at.Offset > 0
	if continues && s.Replaced == formats.Stop {
		return formats.Replaced(name, at.Position)
	}
	if errors.Is(err, formats.ErrChanged) || continues && s.Replaced == formats.Restart {
		s.task.Log.Warn("an object was replaced, and is read from its start", "object", name)
		content.rewind()
		err = s.reader.Open(file, formats.Position{}, false)
	}
	if err != nil {
		return err
	}
	defer func() { at.Position = s.reader.Position() }()
	return s.reader.Send(ctx, sourcefile.Output(s.task, s.out), func() error {
		return s.out.Mark(part, place{Position: s.reader.Position(), ETag: at.ETag})
	})
}

func (s *scan) sendParquet(name string, content *download, at *place, part connect.Part) error {
	const markRows = 1024
	for row, err := range columnar.Rows(content, content.size, at.Line) {
		if content.failed != nil {
			return content.failed
		} else if err != nil {
			return &formats.FileError{Name: name, Err: err}
		}
		at.Line++
		key, err := s.keys.Of(row)
		if err != nil {
			err = s.task.Reject(connect.Record{Value: row}, fmt.Errorf("%s, row %d: %w", name, at.Line, err))
		} else if err = s.out.Send(connect.Record{Key: key, Value: row}); err != nil {
			err = fmt.Errorf("%s, row %d: %w", name, at.Line, err)
		}
		if err == nil && at.Line%markRows == 0 {
			err = s.out.Mark(part, *at)
		}
		if err != nil {
			return err
		}
	}
	return content.failed
}
