// SPDX-License-Identifier: Apache-2.0

package filetopic

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// A draft is the hidden file in which an output is written before it gets its name. Its name is fixed, so that a run
// replaces the draft of a killed one. A nil draft stands for standard output.
type draft struct {
	file   *os.File // nil once it is published
	lock   io.Closer
	target string
}

func newDraft(target string) (_ *draft, err error) {
	if err := errors.Join(checkReplaceable(target), os.MkdirAll(filepath.Dir(target), 0o777)); err != nil {
		return nil, err
	}
	d := &draft{target: target}
	name := filepath.Join(filepath.Dir(target), "."+filepath.Base(target)+".tmp")
	if d.file, err = os.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o666); err != nil {
		return nil, err
	}
	if d.lock, err = (vfs.OS{}).Lock(name); err != nil {
		return nil, errors.Join(fmt.Errorf("another run may be writing it: %w", err), d.file.Close())
	}
	if err = d.file.Truncate(0); err == nil {
		if old, missing := os.Stat(target); missing == nil {
			err = d.file.Chmod(old.Mode().Perm())
		}
	}
	if err != nil {
		return nil, errors.Join(err, d.discard())
	}
	return d, nil
}

// write passes the draft's writer to fill, and makes the content durable.
func (d *draft) write(fill func(io.Writer) error) error {
	if d == nil {
		return fill(os.Stdout)
	}
	if err := fill(d.file); err != nil {
		return err
	}
	return d.file.Sync()
}

// publish replaces the target atomically.
func (d *draft) publish() error {
	if d == nil {
		return nil
	}
	return d.release(func(name string) error {
		if err := os.Rename(name, d.target); err != nil {
			return errors.Join(err, os.Remove(name))
		}
		return vfs.OS{}.SyncDir(filepath.Dir(name))
	})
}

// discard removes a draft that is not published.
func (d *draft) discard() error {
	if d == nil || d.file == nil {
		return nil
	}
	return d.release(os.Remove)
}

// release closes the draft, as Windows requires, and then disposes of its name.
func (d *draft) release(dispose func(name string) error) error {
	file := d.file
	d.file = nil
	if err := errors.Join(file.Close(), d.lock.Close()); err != nil {
		return errors.Join(err, os.Remove(file.Name()))
	}
	return dispose(file.Name())
}
