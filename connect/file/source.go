// SPDX-License-Identifier: Apache-2.0

// Package file connects topics with files of lines, CSV and JSON.
//
// [Source] sends each record of a file, directory or glob pattern exactly once, even when files grow, are rotated or
// are read again later. [Sink] writes each record exactly once, even after kill -9.
//
// docs/guide/connectors/files.md is the manual.
package file

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/fileopt"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/sys/backoff"
)

// Reading holds the options for parsing files. See [fileopt.Reading] for its fields.
type Reading = fileopt.Reading

// A Source reads files. It sends a line unchanged, and a CSV row as a JSON object.
type Source struct {
	Path   string `connect:"path,required" alias:"file" doc:"A file, a directory, a pattern such as logs/*.log, or - for standard input."`
	Format string `connect:"format" default:"auto" oneof:"auto,lines,csv,jsonl,json" doc:"The format; auto uses each file's extension."`
	Reading
	Follow   bool          `connect:"follow" doc:"Keep watching for new lines and files."`
	Poll     time.Duration `connect:"poll.interval.ms" default:"250ms" doc:"How often to check the files, when following."`
	LastLine time.Duration `connect:"last.line.wait.ms" doc:"Send a last line that lacks a newline once its file has been unchanged this long. Default: 2 s, or never when following."`

	stdin *pipe                             // nil means the process's standard input
	birth func(*os.File, fs.FileInfo) int64 // returns a file's creation time; nil asks the file system
}

// Check validates the options.
func (s Source) Check() error {
	return formats.Check(s.Format, s.Reading)
}

// Follows implements [connect.Follower].
func (s Source) Follows() bool { return s.Follow }

// Read implements [connect.SourceConnector].
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	if s.Path == stdinPath {
		return cmp.Or(s.stdin, stdin).read(ctx, s, task, out)
	}
	path, err := filepath.Abs(s.Path)
	if err != nil {
		return fmt.Errorf("path: %w", err)
	}
	w := newWatch(s, task, out)
	if !s.Follow {
		if err := w.awaitWriters(ctx, path); err != nil {
			return err
		}
	}
	for first := true; ; first = false {
		began := time.Now()
		files, err := list(path)
		if errors.Is(err, errNoFile) && s.Follow {
			if err = nil; first {
				task.Log.Info("no file found yet", "path", path)
			}
		}
		if err != nil {
			return err
		}
		info, err := os.Stat(path)
		w.rotates = err != nil || !info.IsDir()
		pause := max(s.Poll, listShare*time.Since(began))
		if err := w.scan(ctx, files); err != nil || !s.Follow {
			return err
		}
		if backoff.Sleep(ctx, min(pause, max(s.Poll, longestPause))) != nil {
			return ctx.Err()
		}
	}
}

// With many files, listing them is slow, so the source polls less often. The pause between polls is listShare times as
// long as a listing takes, but does not grow beyond longestPause.
const (
	listShare    = 50
	longestPause = 10 * time.Second
)
