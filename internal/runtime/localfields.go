// SPDX-License-Identifier: Apache-2.0

package runtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/runtime/link"
)

// localFields stands in for the fields of a layout that could not be written. docs/reference/rescale.md has the format.
type localFields struct {
	Version int                                   `json:"version"`
	Fields  map[string][]plan.EncodingDescription `json:"fields"`
	IDs     map[string][16]byte                   `json:"ids"` // a topic that was created anew has other records
}

const localFieldsVersion = 1

func (a *App) localFieldsFile() string {
	return filepath.Join(a.dir.path, clusterFolder(a.clusterID), a.dir.app, "fields.json")
}

// saveLocalFields keeps a.fields in the data directory, if there is one.
func (a *App) saveLocalFields(ctx context.Context) error {
	if a.dir.path == "" || len(a.fields) == 0 {
		return nil
	}
	topics, err := a.cluster.Topics(ctx, slices.Sorted(maps.Keys(a.fields))...)
	if err != nil {
		return err
	}
	local := localFields{localFieldsVersion, a.fields, map[string][16]byte{}}
	for name, topic := range topics {
		local.IDs[name] = topic.ID
	}
	b, _ := json.Marshal(local) // of plain values
	file := a.localFieldsFile()
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(file+".tmp", b, 0o644); err != nil {
		return err
	}
	return os.Rename(file+".tmp", file)
}

// loadLocalFields adds what saveLocalFields has kept of these topics to a.fields.
func (a *App) loadLocalFields(topics map[string]link.Topic) error {
	if a.dir.path == "" {
		return nil
	}
	var local localFields
	b, err := os.ReadFile(a.localFieldsFile())
	if err == nil {
		err = json.Unmarshal(b, &local)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the fields of the stored types cannot be checked; delete %s to start without the check: %w", a.localFieldsFile(), err)
	}
	for name, encodings := range local.Fields {
		if topic, ok := topics[name]; ok && topic.ID == local.IDs[name] {
			a.fields[name] = encodings
		}
	}
	return nil
}
