// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A file is an input file.
type file struct {
	path string // absolute
	size int64  // bytes, when it was listed
}

// textFiles lists the text files under the given files and directories, in argument order, and by name within a
// directory. It skips symbolic links, unreadable files and binary files (files with a NUL byte near the start).
func textFiles(args []string) ([]file, error) {
	var files []file
	for _, arg := range args {
		root, err := filepath.Abs(arg)
		if err != nil {
			return nil, err
		}
		err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			switch {
			case err != nil && path == root:
				return err
			case err != nil || !d.Type().IsRegular():
				return nil
			}
			if info, err := d.Info(); err == nil && info.Size() > 0 && isText(path) {
				files = append(files, file{path, info.Size()})
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}

func isText(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	head := make([]byte, 4096)
	n, err := io.ReadFull(f, head)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		return false
	}
	return bytes.IndexByte(head[:n], 0) < 0
}
