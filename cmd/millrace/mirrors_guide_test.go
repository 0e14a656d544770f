// SPDX-License-Identifier: Apache-2.0

package main

import (
	"os"
	"path/filepath"
	"testing"
)

const mirrorTopicsGuide = "../../docs/guide/mirror-topics.md"

// The commands print what the guide says, on a broker that was killed once.
func TestGuideOfMirrorTopics(t *testing.T) {
	if testing.Short() {
		t.Skip("starts processes")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	east, dir := newBrokerOverTCP(t), filepath.Join(t.TempDir(), "west")
	asShell(t, east)("millrace topics create orders payments --partitions 6 && seq 100 | millrace produce orders")
	t.Setenv(runMain, "1")
	_ = start(t, self, dir, "--mirror-from", east).stop(os.Kill)
	west := start(t, self, dir, "--mirror-from", east)
	defer func() { _ = west.stop(os.Kill) }()
	run := asShell(t, west.addr)
	for _, e := range examplesOf(t, mirrorTopicsGuide) {
		if got := runPatiently(run, e); !pattern(e.want).MatchString(got) {
			t.Errorf("$ %s\nprints\n%s\nwant\n%s", e.command, got, e.want)
		}
	}
	const describe = "millrace topics describe orders | tail -n 6 | awk '{print $1, $NF}'"
	if got, want := run(describe), asShell(t, east)(describe); got != want {
		t.Errorf("the partitions end at\n%s\nand the source's at\n%s", got, want)
	}
}
