// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"
)

// format is that of Pebble's files.
const format = pebble.FormatColumnarBlocks

// markFormat writes Pebble's marker of the format into a directory that has no file of a DB. Pebble alone would begin
// with its oldest format, and write and sync a marker for each later one.
func (d *db) markFormat() error {
	marker, _, err := atomicfs.LocateMarkerInListing(d.fs, d.dir, "format-version", nil)
	if err != nil {
		return err
	}
	return errors.Join(marker.Move(format.String()), marker.Close())
}
