// SPDX-License-Identifier: Apache-2.0

// Package objects writes topics to a tree of files that never change, each record once: JSON lines or Parquet, in a
// folder for each partition or period. The sinks s3 and file give it their [Store].
package objects

import (
	"context"
	"errors"
	"fmt"

	"github.com/millrace/millrace/connect/fileopt"
)

const largestObject = 1 << 30 // well below the 5 GiB of one request to S3

// Check returns what is wrong with the options of a format, jsonl or parquet.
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

// A Store keeps objects by their keys, which are paths with slashes. It is safe for concurrent use, and what a method
// has written is durable when it returns.
type Store interface {
	// Load returns a small object and its version, which is "" if there is no such object.
	Load(ctx context.Context, key string) (content []byte, version string, err error)
	// Swap replaces a small object if it still has a version, and returns the new one. Otherwise the error is [ErrChanged].
	Swap(ctx context.Context, key string, content []byte, version string) (string, error)
	// Put writes an object that no reader looks at.
	Put(ctx context.Context, key string, content []byte, contentType string) error
	// Move gives an object another key, under which it appears whole. If the object is missing, it has been moved before.
	Move(ctx context.Context, from, to string) error
	// Sweep deletes those objects of a folder whose names are stale.
	Sweep(ctx context.Context, folder string, stale func(name string) bool) error
	// URL returns a key as users write it.
	URL(key string) string
	// Close ends the store's connections.
	Close()
}

// ErrChanged says that somebody else has written an object.
var ErrChanged = errors.New("it has changed")
