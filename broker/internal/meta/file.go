// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// FileName is the name of the metadata file in a data directory.
const FileName = "metadata"

const (
	maxSnapshot = 256 << 20
	maxFile     = 2 * maxSnapshot
	// shortSnapshot is the size up to which the whole file is rewritten for each change, rather than appended to.
	// Rewriting so small a file costs little compared with the fsyncs.
	shortSnapshot = 64 << 10
	// indentation is how many times longer a change may become in the snapshot, whose JSON is indented.
	indentation = 3
	spareSize   = 64 << 10 // a new spare file (see keepSpare) has twice the snapshot's size plus this
	leastSpare  = 4 << 10  // a spare file must exceed the snapshot by at least this
	private     = 0o600    // the file holds keys derived from passwords
)

// ErrNotDurable means that a change was applied but may be lost in a power failure.
var ErrNotDurable = errors.New("metadata is not durable")

// Failed reports whether an error from [Store.Change] means that the change was not applied.
func Failed(err error) bool { return err != nil && !errors.Is(err, ErrNotDurable) }

// A file is the metadata file. It holds a snapshot of the metadata, followed by later changes. Changes are appended
// until their total size reaches the size of the snapshot, and then the file is rewritten. So the amortized cost of a
// change does not grow with the metadata.
type file struct {
	fs   vfs.FS
	name string
	log  *slog.Logger

	snapshot, changes int // size of each part, in bytes
	appendable        bool
}

func (f *file) spare() string { return f.name + ".spare" }

// loadOrNew returns the image in the file, or the image of a new cluster if there is no file.
func (f *file) loadOrNew() (*Image, error) {
	m, err := f.load()
	if errors.Is(err, fs.ErrNotExist) {
		var id [16]byte
		rand.Read(id[:])
		return &Image{ClusterID: base64.RawURLEncoding.EncodeToString(id[:]), Incarnation: -1}, nil
	}
	return m, err
}

func (f *file) load() (*Image, error) {
	h, err := f.fs.OpenFile(f.name, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("open metadata: %w", err)
	}
	defer h.Close()
	size, err := h.Size()
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", f.name, err)
	}
	if size > maxFile {
		return nil, fmt.Errorf("%s has %d bytes", f.name, size)
	}
	b := make([]byte, size)
	if n, err := h.ReadAt(b, 0); n < len(b) {
		return nil, fmt.Errorf("read %s: %w", f.name, err)
	}
	m, torn, err := decodeFile(b)
	switch {
	case errors.Is(err, errNewer), errors.Is(err, ErrClustered):
		return nil, fmt.Errorf("%s: %w", f.name, err)
	case err != nil:
		return nil, fmt.Errorf("%s is damaged: %w", f.name, err)
	case torn > 0:
		f.log.Warn("the last metadata change is incomplete, and is dropped", "file", f.name, "bytes", torn)
	}
	return m, nil
}

// save makes records durable. m is the image after applying them.
func (f *file) save(m *Image, records []Record) error {
	change, err := encodeChange(records)
	if err != nil {
		return err
	}
	changes := f.changes + len(change)
	if f.appendable && changes <= f.snapshot && f.snapshot+indentation*changes <= maxSnapshot {
		err := f.append(change)
		if err == nil {
			f.changes = changes
			return nil
		}
		f.appendable = false
		f.log.Warn("a change can't be appended to the metadata: rewriting the whole file", "err", err)
	}
	return f.replace(m, shortSnapshot)
}

func (f *file) append(change []byte) (err error) {
	h, err := f.fs.OpenFile(f.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, h.Close()) }()
	end := int64(f.snapshot + f.changes)
	if _, err = h.WriteAt(change, end); err == nil {
		err = h.Sync()
	}
	if err != nil {
		return errors.Join(err, h.Truncate(end), h.Sync())
	}
	return nil
}

// replace replaces the file with a snapshot of m. On a full disk it writes the snapshot into the spare file. After
// ErrNotDurable the new file is in place. After any other error the old file is still in place.
func (f *file) replace(m *Image, appendAbove int) error {
	b, appendable, err := encodeSnapshot(m, appendAbove)
	if err != nil {
		return err
	}
	if len(b) > maxSnapshot {
		return fmt.Errorf("%w: the metadata would have %d bytes, at most %d are allowed", ErrInvalid, len(b), maxSnapshot)
	}
	temp := f.temp()
	if err = vfs.WriteFileMode(f.fs, temp, b, private); vfs.IsFull(err) {
		temp = f.spare()
		if serr := overwrite(f.fs, temp, b); serr != nil {
			return fmt.Errorf("%w, and into the spare file: %w", err, serr)
		}
	} else if err != nil {
		return err
	}
	if err := f.fs.Rename(temp, f.name); err != nil {
		return err
	}
	f.snapshot, f.changes, f.appendable = len(b), 0, false
	if err := f.fs.SyncDir(filepath.Dir(f.name)); err != nil {
		return fmt.Errorf("%w: %w", ErrNotDurable, err)
	}
	f.appendable = appendable
	return nil
}

func (f *file) temp() string { return f.name + ".tmp" }

// keepSpare reserves space for the next snapshot with a file of zeros, so that topics can still be deleted, or their
// retention shortened, when the disk is full.
func (f *file) keepSpare() {
	size := f.snapshot + indentation*f.changes
	if info, err := f.fs.Stat(f.spare()); err == nil && info.Size() >= int64(size+leastSpare) {
		return
	}
	err := vfs.WriteFileMode(f.fs, f.spare(), make([]byte, 2*size+spareSize), private)
	if vfs.IsFull(err) {
		err = vfs.WriteFileMode(f.fs, f.spare(), make([]byte, size+leastSpare), private)
	}
	if err != nil {
		f.log.Warn("the disk may have no space for the next metadata change", "err", err)
	}
}

// dropPublic removes a file that other users can read. Earlier releases created such files.
func (f *file) dropPublic(name string) error {
	if info, err := f.fs.Stat(name); err == nil && info.Mode().Perm()&^private != 0 {
		return f.fs.Remove(name)
	}
	return nil
}

// overwrite writes b over an existing file that is at least as long as b, and truncates the file to that length.
func overwrite(fsys vfs.FS, name string, b []byte) (err error) {
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size < int64(len(b)) {
		return fmt.Errorf("%s has %d bytes, %d are needed", name, size, len(b))
	}
	if _, err := f.WriteAt(b, 0); err != nil {
		return err
	}
	if err := f.Truncate(int64(len(b))); err != nil {
		return err
	}
	return f.Sync()
}
