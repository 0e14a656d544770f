// SPDX-License-Identifier: Apache-2.0

package upgrade

import (
	"reflect"
	"testing"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/storeformat"
	"github.com/millrace/millrace/opt"
	"github.com/millrace/millrace/processor"
)

// The form of a store names the type of its values, and the name of an alias changes when its type is moved.
func TestStoresOfTheEnginesOwnTypesGoOn(t *testing.T) {
	for released, value := range map[string]any{
		"plan.Description":            processor.Description{},
		"[]plan.Header":               []processor.Header{},
		"runtime.Drop":                processor.Drop{},
		"runtime.Finding":             processor.Finding{},
		"runtime.InputProgress":       processor.InputProgress{},
		"runtime.MemoryUse":           processor.MemoryUse{},
		"runtime.PanicError":          processor.PanicError{},
		"runtime.Progress":            processor.Progress{},
		"runtime.RecordError":         processor.RecordError{},
		"runtime.TaskID":              processor.TaskID{},
		"runtime.TaskProgress":        processor.TaskProgress{},
		"map[string][]runtime.TaskID": map[string][]processor.TaskID{},
		// The second release.
		"assign.TaskID":      processor.TaskID{},
		"connectstatus.Task": connect.TaskStatus{},
		"plan.Headers":       processor.Headers{},
		"plan.Rules":         processor.StoreRules{},
		"takeover.Progress":  processor.TakeOverProgress{},
		"task.Drop":          processor.Drop{},
		"task.Taken":         processor.Taken{},
		"topics.Finding":     processor.Finding{},
		"opt.V[github.com/millrace/millrace/internal/runtime/assign.TaskID]": opt.V[processor.TaskID]{},
	} {
		of := func(name string) string { return storeformat.Of("keyvalue", "string,json("+name+")") }
		was, now := of(released), of(reflect.TypeOf(value).String())
		if _, found := storeformat.Find(storeformat.Hash(was), now); !found || !storeformat.Follows(was, now) {
			t.Errorf("a %s does not go on as a %s", was, now)
		}
	}
}
