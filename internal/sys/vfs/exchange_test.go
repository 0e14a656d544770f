// SPDX-License-Identifier: Apache-2.0

package vfs_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/sys/vfs"
)

func TestExchangeSwapsFolders(t *testing.T) {
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	for _, name := range []string{a, b} {
		if err := errors.Join(os.Mkdir(name, 0o755), os.WriteFile(filepath.Join(name, filepath.Base(name)), nil, 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	err := vfs.Exchange(a, b)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the file system can't")
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(a, "b")); err != nil {
		t.Error(err)
	}
	if err := vfs.Exchange(a, filepath.Join(dir, "missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("with a missing folder: %v", err)
	}
}
