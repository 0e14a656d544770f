// SPDX-License-Identifier: Apache-2.0

// Package objects writes topics to a tree of immutable files, each record exactly once. The files are JSON lines or
// Parquet, in one directory per partition or time period. The s3 and file sinks each provide a [Store].
package objects

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connect/fileopt"
)

const largestObject = 1 << 30 // well below S3's limit of 5 GiB per request

// Check validates the options for a format, which is jsonl or parquet.
func Check(format string, o fileopt.Layout) error {
	var errs []error
	if format != "parquet" && (o.Compression == "snappy" || o.Compression == "zstd") {
		errs = append(errs, fmt.Errorf("compression: JSON lines take none or gzip, not %s", o.Compression))
	}
	if o.Bytes < 0 || o.Bytes > largestObject {
		errs = append(errs, fmt.Errorf("rotate.bytes: %d is not between 1 and %d", o.Bytes, largestObject))
	}
	if o.Records < 0 || o.Buffer < 0 {
		errs = append(errs, errors.New("rotate.records and buffer.bytes can't be negative"))
	}
	return errors.Join(errs...)
}

// A Store stores objects by key. Keys are slash-separated paths. A Store is safe for concurrent use, and each write is
// durable when its method returns.
type Store interface {
	// Load returns a small object and its version, which is "" if there is no such object.
	Load(ctx context.Context, key string) (content []byte, version string, err error)
	// Swap replaces a small object if it still has the given version, and returns the new version. If the version
	// differs, Swap returns [ErrChanged].
	Swap(ctx context.Context, key string, content []byte, version string) (string, error)
	// Put writes an object under a temporary key, where readers ignore it until Move renames it.
	Put(ctx context.Context, key string, content []byte, contentType string) error
	// Move renames an object. It appears atomically under the new key. A missing object counts as already moved.
	Move(ctx context.Context, from, to string) error
	// Sweep calls the function stale with the name of each object in a directory, and deletes the object if the result
	// is true.
	Sweep(ctx context.Context, folder string, stale func(name string) bool) error
	// URL returns the location of a key as a user would write it, such as a file path or an s3:// URL.
	URL(key string) string
	// Close closes the store's connections.
	Close()
}

// ErrChanged means that another writer has modified an object.
var ErrChanged = errors.New("it has changed")
