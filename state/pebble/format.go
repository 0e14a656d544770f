// SPDX-License-Identifier: Apache-2.0

package pebble

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/millrace/millrace/state/internal/folder"
)

// format is that of Pebble's files.
const format = pebble.FormatColumnarBlocks

// markFormat writes Pebble's marker of the format into a folder that has no file of a DB. Pebble alone would begin with its
// oldest format, and write and sync a marker for each later one.
func (d *db) markFormat() error {
	files, err := d.fs.List(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = d.fs.MkdirAll(d.dir, 0o755)
	}
	if err != nil || slices.ContainsFunc(files, func(name string) bool { return name != folder.KindFile }) {
		return err
	}
	marker, _, err := atomicfs.LocateMarkerInListing(d.fs, d.dir, "format-version", files)
	if err != nil {
		return err
	}
	return errors.Join(marker.Move(format.String()), marker.Close())
}
