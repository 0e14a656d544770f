// SPDX-License-Identifier: Apache-2.0

package seglog

import "github.com/millrace/millrace/internal/sys/vfs"

// ClosedAt returns the end offset of the log in dir, without opening the log. ok is true only if the files appear to be
// as [Log.Close] left them. The check reads no segment and changes nothing.
func ClosedAt(fsys vfs.FS, dir string) (end int64, ok bool) {
	l := &Log{cfg: Config{FS: fsys, Dir: dir}}
	files, err := l.listFiles()
	if err != nil || len(files.segments) == 0 {
		return 0, false
	}
	if _, _, err := l.readCheckpoint(files.moved); err != nil {
		return 0, false
	}
	mark, err := l.readMark(cleanName, cleanMagic, cleanFields)
	if err != nil {
		return 0, false
	}
	last := files.segments[len(files.segments)-1]
	info, err := fsys.Stat(fileName(dir, last, logSuffix))
	return mark[0], err == nil && last == mark[1] && info.Size() == mark[2]
}
