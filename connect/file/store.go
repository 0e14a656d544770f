// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/millrace/millrace/connect/internal/objects"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// A store implements [objects.Store] on a directory. For the compare-and-swap of Load and Swap, a file's content serves
// as its version.
type store struct {
	disk vfs.FS
	root string
}

// newStore creates the directory if it is missing.
func newStore(disk vfs.FS, root string) (store, error) {
	existing := root
	info, err := disk.Stat(existing)
	for ; errors.Is(err, fs.ErrNotExist) && filepath.Dir(existing) != existing; info, err = disk.Stat(existing) {
		existing = filepath.Dir(existing)
	}
	if err == nil && !info.IsDir() {
		err = fmt.Errorf("%s is a file: name a directory", existing)
	}
	if err == nil {
		err = store{disk, existing}.makeFolder(root)
	}
	if err != nil {
		return store{}, fmt.Errorf("path: %w", err)
	}
	// A killed process may have created the directory without syncing its parent. An error is ignored, because a parent
	// that the sink cannot open is not one in which it has created the directory.
	_ = disk.SyncDir(filepath.Dir(root))
	return store{disk, root}, nil
}

// makeFolder durably creates a directory under the root.
func (s store) makeFolder(dir string) error {
	err := s.disk.MkdirAll(dir, 0o755)
	for err == nil && len(dir) > len(s.root) {
		dir = filepath.Dir(dir)
		err = s.disk.SyncDir(dir)
	}
	return err
}

func (s store) Load(_ context.Context, key string) (content []byte, version string, err error) {
	content, err = readFile(s.disk, s.URL(key))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	return content, "=" + string(content), err
}

func (s store) Swap(ctx context.Context, key string, content []byte, version string) (string, error) {
	name := s.URL(key)
	if err := s.makeFolder(filepath.Dir(name)); err != nil {
		return "", err
	}
	held, err := lock(ctx, s.disk, name+".lock")
	if err != nil {
		return "", err
	}
	defer held.Close()
	if _, present, err := s.Load(ctx, key); err != nil {
		return "", err
	} else if present != version {
		return "", fmt.Errorf("write %s: %w", name, objects.ErrChanged)
	}
	return "=" + string(content), replaceFile(s.disk, name, content)
}

func (s store) Put(_ context.Context, key string, content []byte, _ string) error {
	name := s.URL(key)
	if err := s.makeFolder(filepath.Dir(name)); err != nil {
		return err
	}
	if err := vfs.WriteFile(s.disk, name, content); err != nil {
		return err
	}
	return s.disk.SyncDir(filepath.Dir(name))
}

func (s store) Move(_ context.Context, from, to string) error {
	from, to = s.URL(from), s.URL(to)
	if err := s.makeFolder(filepath.Dir(to)); err != nil {
		return err
	}
	if err := s.disk.Rename(from, to); err != nil {
		if _, gone := s.disk.Stat(from); !errors.Is(gone, fs.ErrNotExist) {
			return err
		}
	}
	// Sync even if the file had already been moved: the process that moved it may have been killed before its sync.
	return s.disk.SyncDir(filepath.Dir(to))
}

func (s store) Sweep(_ context.Context, folder string, stale func(name string) bool) error {
	entries, err := s.disk.ReadDir(s.URL(folder))
	for _, entry := range entries {
		if stale(entry.Name()) && (err == nil || errors.Is(err, fs.ErrNotExist)) {
			err = s.disk.Remove(s.URL(folder + entry.Name()))
		}
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func (s store) URL(key string) string { return filepath.Join(s.root, filepath.FromSlash(key)) }

func (store) Close() {}
