// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// format is the version of Pebble's file format.
const format = pebble.FormatColumnarBlocks

// markFormat writes Pebble's format marker into the directory of a new DB. Without it, Pebble would start at its oldest
// format, and write and sync a marker for each later one.
func (d *db) markFormat() error {
	marker, _, err := atomicfs.LocateMarkerInListing(d.fs, d.dir, "format-version", nil)
	if err != nil {
		return err
	}
	return errors.Join(marker.Move(format.String()), marker.Close())
}
