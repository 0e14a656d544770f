// SPDX-License-Identifier: Apache-2.0

package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// lock waits for the lock on a file.
func lock(ctx context.Context, disk vfs.FS, name string) (io.Closer, error) {
	for {
		held, err := disk.Lock(name)
		if !errors.Is(err, vfs.ErrLocked) {
			return held, err
		}
		if backoff.Sleep(ctx, 5*time.Millisecond) != nil {
			return nil, fmt.Errorf("wait for another writer to unlock %s: %w", name, ctx.Err())
		}
	}
}

func readFile(disk vfs.FS, name string) ([]byte, error) {
	f, err := disk.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.NewSectionReader(f, 0, math.MaxInt64))
}

// replaceFile replaces a file atomically and durably. The caller must hold its lock.
func replaceFile(disk vfs.FS, name string, content []byte) error {
	if err := vfs.WriteFile(disk, name+".tmp", content); err != nil {
		return err
	}
	if err := disk.Rename(name+".tmp", name); err != nil {
		return err
	}
	return disk.SyncDir(filepath.Dir(name))
}
