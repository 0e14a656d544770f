// SPDX-License-Identifier: Apache-2.0

package parquet_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace"
	_ "github.com/millrace/millrace/connect/s3/parquet"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

func TestARunOverFilesWritesAndReadsParquet(t *testing.T) {
	type order struct {
		ID    string    `json:"id"`
		Price float64   `json:"price"`
		Tags  []string  `json:"tags"`
		At    time.Time `json:"at"`
	}
	const rows = `{"__key":"a","id":"007","price":2,"tags":["x"],"at":"2020-06-01T09:00:00Z","__timestamp":1}
{"__key":"b","id":"8","price":2.5,"tags":null,"at":"2020-06-01T09:00:00.000000001Z","__timestamp":2}
`
	dir := t.TempDir()
	copyFile := func(from, to string) {
		top := processor.NewTopology("copy")
		kstream.From(top, topic.JSON[string, order]("in")).To(topic.JSON[string, order]("out"))
		_, err := millrace.RunFiles(t.Context(), top, millrace.Config{Data: dir, Engine: processor.Config{Logger: slog.New(slog.DiscardHandler)}}, millrace.Files{
			Inputs: []millrace.File{{Topic: "in", Path: filepath.Join(dir, from)}}, Outputs: []millrace.File{{Topic: "out", Path: filepath.Join(dir, to)}},
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range []string{rows, ""} {
		if err := os.WriteFile(filepath.Join(dir, "a.jsonl"), []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
		copyFile("a.jsonl", "b.parquet")
		copyFile("b.parquet", "c.jsonl")
		if got, err := os.ReadFile(filepath.Join(dir, "c.jsonl")); err != nil || string(got) != want {
			t.Errorf("the rows after Parquet = %s, %v, want %s", got, err, want)
		}
	}
}
