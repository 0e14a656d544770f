// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/sys/backoff"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// An instance that crashes and is started again keeps its place in the group (static
// membership): no other one takes its tasks, which stand still for as long as that goes on. So
// starts are counted that end early, one after the other, and after some the instance gives way.
const (
	earlyEnd  = 15 * time.Second // a process that lives longer works
	earlyEnds = 4                // that are put up with
)

var startBackoff = backoff.Exponential{First: 15 * time.Second, Max: 2 * time.Minute}

// startsFile holds the number of starts that have ended early: four digits that are written in
// place, as a full disk may be the cause.
func (d *dataDir) startsFile() string { return filepath.Join(d.path, d.app+".starts") }

// begun counts a start, and gives how many before it have ended early.
func (d *dataDir) begun() int {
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

// setStarts writes the number. Where it cannot, nothing is counted.
func (d *dataDir) setStarts(n int) {
	if d.path == "" {
		return
	}
	f, err := os.OpenFile(d.startsFile(), os.O_WRONLY|os.O_CREATE, vfs.PrivateFile)
	if err != nil {
		return
	}
	_, _ = fmt.Fprintf(f, "%04d\n", min(n, 9999))
	_ = f.Close()
}

// giveWay leaves the tasks to other instances for a while if this one has ended early too often.
func (a *App) giveWay(ctx context.Context) error {
	if a.dir.early < earlyEnds || a.instance() == "" {
		return nil
	}
	others, err := a.cluster.Yield(ctx, a.instance())
	if err != nil || !others {
		a.log.Debug("the instance has ended early again and again, and has nobody to leave its tasks to", "err", err)
		return ctx.Err()
	}
	wait := startBackoff.Delay(a.dir.early - earlyEnds + 1)
	a.log.Error("this instance has ended early again and again: others take its tasks, and it joins them after a wait",
		"starts", a.dir.early, "wait", wait)
	return backoff.Sleep(ctx, wait)
}
