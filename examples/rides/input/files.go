// SPDX-License-Identifier: Apache-2.0

package input

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Write writes a history as JSON lines, with a file for each topic and day of arrival: dir/trips/2026-06-01.jsonl.
func Write(dir string, history []*kgo.Record) error {
	files := map[string][]byte{}
	for _, r := range history {
		name := filepath.Join(dir, r.Topic, r.Timestamp.UTC().Format(time.DateOnly)+".jsonl")
		if r.Value == nil {
			files[name] = fmt.Appendf(files[name], `{"__key":%q,"__tombstone":true,"__timestamp":%d}`+"\n", r.Key, r.Timestamp.UnixMilli())
		} else {
			files[name] = fmt.Appendf(files[name], `{"__key":%q,%s`+"\n", r.Key, r.Value[1:])
		}
	}
	for name, rows := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o777); err != nil {
			return err
		}
		if err := os.WriteFile(name, rows, 0o666); err != nil {
			return err
		}
	}
	return nil
}
