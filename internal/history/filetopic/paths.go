// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/formats"
)

// list returns the files of an input's path in the order of their names. The path is a file, a directory or a glob
// pattern. A directory includes its subdirectories, without hidden and temporary files, and markers such as _SUCCESS.
func list(path string) (files []string, _ error) {
	if path == stdio {
		return []string{path}, nil
	}
	roots := []string{path}
	if _, err := os.Stat(path); err != nil {
		if !strings.ContainsAny(path, "*?[") {
			return nil, err
		}
		if roots, err = filepath.Glob(path); err != nil {
			return nil, fmt.Errorf("%s is neither a file nor a pattern: %w", path, err)
		}
		roots = slices.DeleteFunc(roots, func(match string) bool { return skipped(match) && !skipped(path) })
	}
	for _, root := range roots {
		found, err := below(root)
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s: no file found", path)
	}
	return files, nil
}

// below returns a file, or the files in a directory's tree.
func below(path string) (files []string, _ error) {
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return []string{path}, err
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		if !skipped(entry.Name()) {
			found, err := below(filepath.Join(path, entry.Name()))
			if err != nil {
				return nil, err
			}
			files = append(files, found...)
		}
	}
	return files, nil
}

func skipped(path string) bool {
	name := filepath.Base(path)
	return formats.Temporary(name) || strings.HasPrefix(name, "_")
}

// resolved returns an absolute path without symbolic links, as far as the path exists.
func resolved(path string) string {
	if path == stdio {
		return path
	}
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if dir := filepath.Dir(path); dir != path {
		return filepath.Join(resolved(dir), filepath.Base(path))
	}
	return path
}

// covers reports whether an input reads a file, or would read it once it exists. The file's path is resolved.
func (in *input) covers(file string) bool {
	if in.Path == stdio || file == stdio {
		return false
	}
	if info, err := os.Stat(file); err == nil && slices.ContainsFunc(in.files, func(name string) bool {
		other, err := os.Stat(name)
		return err == nil && os.SameFile(info, other)
	}) {
		return true
	}
	pattern := resolved(in.Path)
	for ; file != filepath.Dir(file); file = filepath.Dir(file) {
		if match, _ := filepath.Match(pattern, file); match || pattern == file { // list has checked the pattern
			return true
		}
		if skipped(file) {
			break
		}
	}
	return false
}

// formatOf returns the format of a file, or "" if neither the option nor the name gives one.
func formatOf(option, name string) (string, error) {
	format := formats.Of(option, name)
	switch {
	case option != formats.Auto:
	case strings.EqualFold(filepath.Ext(name), ".parquet"):
		format = parquet
	case format == formats.Lines:
		format = ""
	}
	if format == parquet && formats.ParquetCodec == nil {
		return "", fmt.Errorf(`%s: the program was built without Parquet: add import _ "github.com/millrace/millrace/connect/s3/parquet"`, name)
	}
	return format, nil
}

// checkReplaceable returns an error if a path exists and is not a regular file.
func checkReplaceable(path string) error {
	switch info, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return errors.New("it is a directory, a pipe or a device: name a file, or - for standard output")
	}
	return nil
}
