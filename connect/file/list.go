// SPDX-License-Identifier: Apache-2.0

package file

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/formats"
)

// An entry is a file that the source has found under its configured path.
type entry struct {
	path string
	stamp
	// sibling marks a file that does not match the configured path but may be a rotated version of a file that does,
	// such as app.log.1 next to app.log. The source reads a sibling only if it began the file under its old name, or if
	// the field missed is set.
	sibling bool
	missed  bool // a matching file was rotated to this name since the source last looked
}

// A stamp is file metadata that changes when the file changes.
type stamp struct {
	Size     int64  `json:"size"`
	Modified int64  `json:"modified,string"` // ns since the Unix epoch
	Inode    uint64 `json:"inode,string"`    // 0 on systems without inodes
}

func stampOf(info fs.FileInfo) stamp {
	return stamp{Size: info.Size(), Modified: info.ModTime().UnixNano(), Inode: inode(info)}
}

var errNoFile = errors.New("no file found")

// list returns the files for an absolute path, oldest first. If no file matches the path, the error is errNoFile.
func list(path string) (files []entry, _ error) {
	folders, matches, err := interpret(path)
	if err != nil {
		return nil, err
	}
	for _, folder := range folders {
		if files, err = appendFolder(files, folder, matches); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(files, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.Modified, b.Modified), cmp.Compare(a.path, b.path))
	})
	if !slices.ContainsFunc(files, func(e entry) bool { return !e.sibling }) {
		return files, fmt.Errorf("%s: %w", path, errNoFile)
	}
	return files, nil
}

// A selection selects files in a directory, by name or by pattern.
type selection struct {
	name    string // a single file
	pattern string
}

// interpret returns the directories to list for a path, and the selection of files in them. It takes the path literally
// if the path exists, because names may contain brackets. Otherwise it takes the path as a glob pattern.
func interpret(path string) (folders []string, _ selection, _ error) {
	folder, name := filepath.Dir(path), filepath.Base(path)
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return []string{path}, selection{pattern: "*"}, nil
	case err == nil && !info.Mode().IsRegular():
		return nil, selection{}, fmt.Errorf("%s is a pipe or a device, which has no positions: set path=- to read standard input", path)
	case errors.Is(err, fs.ErrPermission):
		return nil, selection{}, err
	}
	chosen := selection{name: name}
	if err != nil && strings.ContainsAny(name, "*?[") {
		chosen = selection{pattern: name}
		if _, err := filepath.Match(name, ""); err != nil {
			return nil, chosen, fmt.Errorf("%s is neither a file nor a pattern: %w", path, err)
		}
	}
	if _, err := os.Stat(folder); err == nil {
		return []string{folder}, chosen, nil
	}
	if folders, err = filepath.Glob(folder); err != nil {
		return nil, chosen, fmt.Errorf("%s is neither a file nor a pattern: %w", path, err)
	}
	return slices.DeleteFunc(folders, func(folder string) bool {
		info, err := os.Stat(folder)
		return err != nil || !info.IsDir()
	}), chosen, nil
}

func (s selection) has(name string) bool {
	if s.pattern == "" {
		return name == s.name
	}
	match, _ := filepath.Match(s.pattern, name) // interpret has checked it
	return match && (!formats.Temporary(name) || formats.Temporary(s.pattern))
}

func appendFolder(files []entry, folder string, chosen selection) ([]entry, error) {
	names, err := namesIn(folder)
	if err != nil && chosen.pattern != "" && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	stems := map[string]bool{}
	if chosen.name != "" {
		// Add the name explicitly: the directory may not be listable, or may list the name in a different letter case.
		names = append(slices.DeleteFunc(names, func(name string) bool { return name == chosen.name }), chosen.name)
	}
	for _, name := range names {
		if chosen.has(name) {
			stems[strings.TrimSuffix(name, filepath.Ext(name))] = true
		}
	}
	for _, name := range names {
		named := chosen.has(name)
		if !named && (formats.Temporary(name) || !hasStem(name, stems)) {
			continue
		}
		path := filepath.Join(folder, name)
		switch info, err := os.Stat(path); {
		case err == nil && info.Mode().IsRegular():
			files = append(files, entry{path: path, stamp: stampOf(info), sibling: !named})
		case err != nil && named && !errors.Is(err, fs.ErrNotExist):
			return nil, err
		}
	}
	return files, nil
}

func namesIn(folder string) ([]string, error) {
	f, err := os.Open(folder)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return f.Readdirnames(0)
}

// hasStem reports whether a name is one of the stems plus a suffix. For example, app.log.1 and app-2024-05-01.log.gz
// both have the stem app.
func hasStem(name string, stems map[string]bool) bool {
	for i, c := range name {
		if (c == '.' || c == '-' || c == '_') && stems[name[:i]] {
			return true
		}
	}
	return false
}
