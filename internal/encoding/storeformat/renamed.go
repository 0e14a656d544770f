// SPDX-License-Identifier: Apache-2.0

package storeformat

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// The format fingerprint of a store contains the Go name of its value type. Some public types of this module were
// aliases of internal types in earlier releases. Stores that those releases wrote therefore carry the internal names.

const module = "github.com/millrace/millrace/"

// renamed has a row for each such type. The columns are its name today, its name in the second release (30fd65b2), and
// its name in the first release (94ee7f8).
var renamed = [][3]string{
	{"topic.Header", "internal/plan.Header", "internal/plan.Header"},
	{"topic.Headers", "internal/plan.Headers"},
	{"processor/observe.TaskID", "internal/runtime/assign.TaskID", "internal/runtime.TaskID"},
	{"processor/observe.Stage", "internal/plan.Stage", "internal/plan.Stage"},
	{"processor/observe.RecordError", "internal/runtime/task.RecordError", "internal/runtime.RecordError"},
	{"processor/observe.PanicError", "internal/runtime/task.PanicError", "internal/runtime.PanicError"},
	{"processor/observe.StoreChangedError", "internal/runtime.StoreChangedError", "internal/runtime.StoreChangedError"},
	{"processor/observe.UnavailableError", "internal/runtime.ElsewhereError"},
	{"processor/observe.Intercepted", "internal/runtime/task.Intercepted"},
	{"processor/observe.Taken", "internal/runtime/task.Taken"},
	{"processor.State", "internal/runtime.State", "internal/runtime.State"},
	{"processor.Guarantee", "internal/runtime.Guarantee"},
	{"processor.OnFailure", "internal/runtime.OnFailure", "internal/runtime.OnFailure"},
	{"processor.OnStoreChange", "internal/runtime.OnStoreChange", "internal/runtime.OnStoreChange"},
	{"processor.Finding", "internal/runtime/topics.Finding", "internal/runtime.Finding"},
	{"processor.Progress", "internal/runtime.Progress", "internal/runtime.Progress"},
	{"processor.TaskProgress", "internal/runtime.TaskProgress", "internal/runtime.TaskProgress"},
	{"processor.InputProgress", "internal/runtime.InputProgress", "internal/runtime.InputProgress"},
	{"processor.StandbyProgress", "internal/runtime.StandbyProgress"},
	{"processor.TakeOverProgress", "internal/runtime/takeover.Progress"},
	{"processor.MemoryUse", "internal/runtime.MemoryUse", "internal/runtime.MemoryUse"},
	{"processor.QueryUse", "internal/runtime.QueryUse"},
	{"processor.CallUse", "internal/runtime/task.CallUse"},
	{"processor.StepTime", "internal/runtime/task.StepTime"},
	{"processor.Drop", "internal/runtime/task.Drop", "internal/runtime.Drop"},
	{"processor.Description", "internal/plan.Description", "internal/plan.Description"},
	{"processor.SubDescription", "internal/plan.SubDescription", "internal/plan.SubDescription"},
	{"processor.NodeDescription", "internal/plan.NodeDescription", "internal/plan.NodeDescription"},
	{"processor.StoreDescription", "internal/plan.StoreDescription", "internal/plan.StoreDescription"},
	{"processor.InternalTopic", "internal/plan.InternalTopic", "internal/plan.InternalTopic"},
	{"processor.EncodingDescription", "internal/plan.EncodingDescription"},
	{"processor.StoreRules", "internal/plan.Rules"},
	{"connect.State", "internal/connectstatus.State"},
	{"connect.TaskStatus", "internal/connectstatus.Task"},
	{"connect.Option", "connect/internal/options.Option"},
}

// typeName matches a named type as reflect prints it: with the name of its package, or, as a type argument, with the
// whole import path.
var typeName = regexp.MustCompile(`\w[\w./]*\.\w+`)

// asReleased returns the spellings of a format in earlier releases that differ from today's.
func asReleased(format string) []string {
	var spellings []string
	for release := 1; release < len(renamed[0]); release++ {
		old := typeName.ReplaceAllStringFunc(format, func(name string) string { return nameIn(release, name) })
		if old != format && !slices.Contains(spellings, old) {
			spellings = append(spellings, old)
		}
	}
	return spellings
}

// nameIn returns the name that a type had in a release. The argument release is a column of the table renamed.
func nameIn(release int, name string) string {
	inModule, hasPath := strings.CutPrefix(name, module)
	for _, names := range renamed {
		switch {
		case names[release] == "":
		case hasPath && inModule == names[0]:
			return module + names[release]
		case name == path.Base(names[0]):
			return path.Base(names[release])
		}
	}
	return name
}
