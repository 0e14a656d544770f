// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path"
	"strings"
	"sync"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connect/internal/objects"
)

// A store implements [objects.Store] on a bucket. An object's version is its ETag.
type store struct {
	*bucket
	log      *slog.Logger
	unfenced bool
	probed   sync.Once
}

func (s *store) Load(ctx context.Context, key string) (content []byte, version string, _ error) {
	body, info, _, err := minio.Core{Client: s.client}.GetObject(ctx, s.name, key, minio.GetObjectOptions{})
	if hasCode(err, "NoSuchKey") {
		return nil, "", nil
	} else if err != nil {
		return nil, "", s.failure("read", key, err)
	}
	defer body.Close()
	if info.ETag == "" {
		return nil, "", fmt.Errorf("read %s: the server sends no ETag", s.url(key))
	}
	content, err = io.ReadAll(io.LimitReader(body, 64<<20))
	return content, info.ETag, s.failure("read", key, err)
}

func (s *store) Swap(ctx context.Context, key string, content []byte, version string) (string, error) {
	etag, err := s.putIf(ctx, key, content, version)
	switch {
	case hasCode(err, "PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey"):
		return "", fmt.Errorf("%w: %w", objects.ErrChanged, err)
	case hasCode(err, "NotImplemented"):
		return "", fmt.Errorf("the server has no conditional writes, see the option unfenced: %w", err)
	case err != nil || s.unfenced:
		return etag, err
	}
	s.probed.Do(func() { // write again with a wrong ETag, to test whether the server honors If-Match
		if again, err := s.putIf(ctx, key, content, strings.Repeat("0", 32)); err == nil {
			etag = again
			s.log.Warn("the server ignores If-Match: a task that has lost a partition may write records twice", "bucket", s.name)
		}
	})
	return etag, nil
}

// putIf writes an object only if its current ETag equals etag. An empty etag means that the object must not exist.
func (s *store) putIf(ctx context.Context, key string, content []byte, etag string) (string, error) {
	o := minio.PutObjectOptions{ContentType: "application/json"}
	switch {
	case s.unfenced:
	case etag == "":
		o.SetMatchETagExcept("*")
	default:
		o.SetMatchETag(etag)
	}
	return s.put(ctx, key, content, o)
}

func (s *store) Put(ctx context.Context, key string, content []byte, contentType string) error {
	_, err := s.put(ctx, key, content, minio.PutObjectOptions{ContentType: contentType})
	return err
}

func (s *store) Move(ctx context.Context, from, to string) error {
	_, err := s.client.CopyObject(ctx, minio.CopyDestOptions{Bucket: s.name, Object: to}, minio.CopySrcOptions{Bucket: s.name, Object: from})
	if err == nil {
		return s.remove(ctx, from)
	}
	if _, gone := s.client.StatObject(ctx, s.name, from, minio.StatObjectOptions{}); hasCode(gone, "NoSuchKey") {
		return nil // the object was already moved; servers report that with different copy errors
	}
	return s.failure("copy to", to, err)
}

func (s *store) Sweep(ctx context.Context, folder string, stale func(name string) bool) error {
	return s.list(ctx, folder, func(info minio.ObjectInfo) error {
		if !stale(path.Base(info.Key)) {
			return nil
		}
		return s.remove(ctx, info.Key)
	})
}

func (s *store) remove(ctx context.Context, key string) error {
	return s.failure("delete", key, s.client.RemoveObject(ctx, s.name, key, minio.RemoveObjectOptions{}))
}

func (s *store) URL(key string) string { return s.url(key) }

func (s *store) Close() { s.close() }
