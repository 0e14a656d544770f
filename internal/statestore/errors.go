// SPDX-License-Identifier: Apache-2.0

package statestore

import "errors"

var (
	// ErrClosed means that the store or its backend has been closed.
	ErrClosed = errors.New("state: closed")
	// ErrUnusable means that the data on disk are corrupt, or were written by another kind of backend. The caller
	// should set them aside ([Backend.SetAside]) and rebuild the store from the changelog. Other errors of Open, such
	// as missing permissions, a full disk or a held lock, do not justify that.
	ErrUnusable = errors.New("state: unusable data")
	// ErrLocked means that another process, or another Backend in this process, is using the directory.
	ErrLocked = errors.New("state: directory is in use")
	// ErrRestoring means that a store was used between Restore and Restored.
	ErrRestoring = errors.New("state: store is being restored")
	// ErrOrder means that write buffers were not committed in the order in which [Core.Seal] returned them.
	ErrOrder = errors.New("state: write buffer committed out of order")
	// ErrModified means that a value was modified after it was given to a store. It is detected only with -tags
	// invariants.
	ErrModified = errors.New("state: a value was changed after it was given to the store")
	// ErrDamaged means that bytes from a backing store or a changelog are corrupt. The wrapping error has the details.
	ErrDamaged = errors.New("state: damaged bytes")
)
