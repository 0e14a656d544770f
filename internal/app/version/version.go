// SPDX-License-Identifier: Apache-2.0

// Package version reports the version of a program from its build information.
package version

import (
	"fmt"
	"runtime/debug"
	"strings"
)

const module = "github.com/millrace/millrace"

// Line returns the output of --version, without the program's name: its version or commit, the version of Millrace if
// that is a dependency, and the version of Go.
func Line() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown: built without information about modules"
	}
	return line(info)
}

func line(info *debug.BuildInfo) string {
	parts := []string{mainVersion(info)}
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

// mainVersion returns the version of the main module, with the commit unless the version contains it.
func mainVersion(info *debug.BuildInfo) string {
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
