// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/sys/vfs"
)

// startsFile returns the file that counts early exits: consecutive starts after which the process soon failed. The
// count has four digits and is overwritten in place. That needs no free space, which matters because a full disk may be
// the cause of the exits.
func (d *Dir) startsFile() string { return filepath.Join(d.Path, d.app+".starts") }

// countStart adds one to the count, assuming that this start will exit early too. ResetStarts clears the count if it
// does not. countStart returns the previous count.
func (d *Dir) countStart() int {
	b, err := os.ReadFile(d.startsFile())
	if err != nil {
		b = nil
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil || n < 0 {
		n = 0
	}
	d.setStarts(n + 1)
	return n
}

// setStarts writes the count. If that fails, early exits go uncounted.
func (d *Dir) setStarts(n int) {
	if d.Path == "" {
		return
	}
	f, err := os.OpenFile(d.startsFile(), os.O_WRONLY|os.O_CREATE, vfs.PrivateFile)
	if err != nil {
		return
	}
	_, _ = fmt.Fprintf(f, "%04d\n", min(n, 9999))
	_ = f.Close()
}

// ResetStarts records that this start did not end early.
func (d *Dir) ResetStarts() { d.setStarts(0) }
