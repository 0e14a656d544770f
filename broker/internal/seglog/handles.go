// SPDX-License-Identifier: Apache-2.0

package seglog

import (
	"fmt"
	"math"
	"os"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// Handles limits the number of open segment files across all logs that share it. Files that were not used recently are
// closed, and reopened on demand. A file that is in use stays open even over the limit. So does a file with unsynced
// bytes, because an fsync on a new descriptor might not report a failed write. Handles is safe for concurrent use.
//
// Lock order: handle.mu before Handles.mu.
type Handles struct {
	limit int

	mu   sync.Mutex
	open []*handle // guarded by mu, in no order
	hand int       // guarded by mu: the hand of the CLOCK eviction algorithm, an index in the slice open
}

// NewHandles returns a Handles that allows limit open files, at least one.
func NewHandles(limit int) *Handles { return &Handles{limit: max(limit, 1)} }

// Open returns the number of open files.
func (hs *Handles) Open() int {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return len(hs.open)
}

// maxSearched is how many handles one eviction pass of add examines.
const maxSearched = 256

// add registers h, which was just opened, and closes other files if the limit is exceeded.
func (hs *Handles) add(h *handle) {
	hs.mu.Lock()
	h.at = len(hs.open)
	hs.open = append(hs.open, h)
	victims := hs.evictLocked(maxSearched)
	hs.mu.Unlock()
	closeAll(victims)
}

// Trim closes as many files over the limit as it can. It returns the number still open, and the limit.
func (hs *Handles) Trim() (open, limit int) {
	hs.mu.Lock()
	victims := hs.evictLocked(math.MaxInt)
	open = len(hs.open)
	hs.mu.Unlock()
	closeAll(victims)
	return open, hs.limit
}

// evictLocked removes files from the list until the limit is met, and returns them for the caller to close. It examines
// at most n handles.
func (hs *Handles) evictLocked(n int) (victims []vfs.File) {
	for range min(2*len(hs.open), n) {
		if len(hs.open) <= hs.limit {
			break
		}
		hs.hand = (hs.hand + 1) % len(hs.open)
		if f := hs.open[hs.hand].evict(); f != nil {
			victims = append(victims, f)
			hs.removeLocked(hs.open[hs.hand])
		}
	}
	return victims
}

func closeAll(files []vfs.File) {
	for _, f := range files {
		_ = f.Close() // it was synced, so the error does not matter
	}
}

func (hs *Handles) remove(h *handle) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.removeLocked(h)
}

func (hs *Handles) removeLocked(h *handle) {
	last := len(hs.open) - 1
	hs.open[h.at] = hs.open[last]
	hs.open[h.at].at = h.at
	hs.open[last] = nil
	hs.open = hs.open[:last]
	if hs.hand > last-1 {
		hs.hand = 0
	}
}

// A handle is one segment's file, open or not. Between calls of pin and unpin the file is open, and the field f may be
// used.
type handle struct {
	files *Handles
	fs    vfs.FS
	dirty func() bool // reports whether the file has unsynced bytes
	used  atomic.Bool // used since the CLOCK eviction algorithm last examined it
	at    int         // index in files.open, guarded by files.mu

	mu   sync.Mutex // held while the file is opened, renamed or closed
	path string     // guarded by mu
	f    vfs.File   // written under mu and not while pinned; nil: not open
	pins int        // guarded by mu
}

// pin keeps the file open until unpin is called, and opens it if necessary.
func (h *handle) pin() error {
	h.used.Store(true)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.f == nil {
		if err := h.openLocked(0); err != nil {
			return err
		}
	}
	h.pins++
	return nil
}

func (h *handle) unpin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pins--
}

// create makes an empty file.
func (h *handle) create() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.openLocked(os.O_CREATE | os.O_TRUNC)
}

func (h *handle) openLocked(flag int) error {
	f, err := h.fs.OpenFile(h.path, os.O_RDWR|flag, filePerm)
	if err != nil {
		return fmt.Errorf("open segment: %w", err)
	}
	if f, ok := f.(vfs.Adviser); ok {
		f.ReadInOrder()
		f.SkipAccessTimes()
	}
	h.f = f
	h.pins++ // prevents eviction during add
	h.files.add(h)
	h.pins--
	return nil
}

// evict returns the file for the caller to close, or nil if it must stay open. The caller holds files.mu, so waiting
// for h.mu would break the lock order. evict therefore uses TryLock, and treats a locked handle as in use.
func (h *handle) evict() vfs.File {
	if h.used.Swap(false) || !h.mu.TryLock() {
		return nil
	}
	defer h.mu.Unlock()
	if h.pins > 0 || h.f == nil || h.dirty() {
		return nil
	}
	f := h.f
	h.f = nil
	return f
}

// rename renames the file. Later opens use the new path.
func (h *handle) rename(to string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.fs.Rename(h.path, to); err != nil {
		return err
	}
	h.path = to
	return nil
}

// close closes the file, which must not be pinned.
func (h *handle) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.f == nil {
		return
	}
	h.files.remove(h)
	_ = h.f.Close() // everything that matters was synced, so the error is irrelevant
	h.f = nil
}
