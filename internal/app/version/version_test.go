// SPDX-License-Identifier: Apache-2.0

package version

import (
	"runtime/debug"
	"testing"
)

func TestLine(t *testing.T) {
	commit := []debug.BuildSetting{{Key: "vcs.revision", Value: "94ee7f8c0ffee"}, {Key: "vcs.modified", Value: "true"}}
	for want, info := range map[string]debug.BuildInfo{
		"(devel), go1.27.4": {GoVersion: "go1.27.4"},
		"(devel), commit 94ee7f8c0ffee with changes, go1.27.4": {
			GoVersion: "go1.27.4", Main: debug.Module{Path: module, Version: "(devel)"}, Settings: commit,
		},
		"v0.0.0-20261219000000-94ee7f8c0ffe, go1.27.4": {
			GoVersion: "go1.27.4", Main: debug.Module{Path: module, Version: "v0.0.0-20261219000000-94ee7f8c0ffe"}, Settings: commit,
		},
		"v1.2.3, millrace v0.4.0, go1.27.4": {
			GoVersion: "go1.27.4", Main: debug.Module{Path: "example.com/shop", Version: "v1.2.3"},
			Deps: []*debug.Module{{Path: "example.com/x", Version: "v9.0.0"}, {Path: module, Version: "v0.4.0"}},
		},
	} {
		if got := line(&info); got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}
