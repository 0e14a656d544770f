// SPDX-License-Identifier: Apache-2.0

// Package version tells from what a program was built.
package version

import (
	"fmt"
	"runtime/debug"
	"strings"
)

const module = "github.com/millrace/millrace"

// Line is what --version prints, without the program's name: its version, or the commit
// that it was built from, that of Millrace if that is another module, and that of Go.
func Line() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown: built without information about modules"
	}
	return line(info)
}

func line(info *debug.BuildInfo) string {
	parts := []string{own(info)}
	for _, m := range info.Deps {
		if m.Path != module {
			continue
		}
		if m.Replace != nil {
			m = m.Replace
		}
		parts = append(parts, strings.TrimSpace("millrace "+m.Version))
	}
	return strings.Join(append(parts, info.GoVersion), ", ")
}

// own is the version of the program's module, with the commit where that does not say it.
func own(info *debug.BuildInfo) string {
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	version, commit := info.Main.Version, settings["vcs.revision"]
	if version == "" {
		version = "(devel)"
	}
	if commit == "" || strings.Contains(version, commit[:min(12, len(commit))]) {
		return version
	}
	if settings["vcs.modified"] == "true" {
		commit += " with changes"
	}
	return fmt.Sprintf("%s, commit %s", version, commit)
}
