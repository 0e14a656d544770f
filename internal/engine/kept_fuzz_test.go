// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
)

func FuzzKeptHeader(f *testing.F) {
	at := keptInput{id: [16]byte{1, 2}, Position: kafkaio.Position{Offset: 7, Epoch: 3, Metadata: task.NewMetadata()}}
	k := &kept{number: 5, stores: []uint64{1, 2}, now: map[string]keptInput{"in": at, "more": {}}, before: map[string]keptInput{"in": {}}}
	f.Add(k.encode())
	f.Add(k.encode()[:40])
	f.Fuzz(func(t *testing.T, b []byte) {
		k, ok := decodeKept(b)
		if !ok {
			return
		}
		again, ok := decodeKept(k.encode())
		if diff := cmp.Diff(k, again, cmp.AllowUnexported(kept{}, keptInput{})); !ok || diff != "" {
			t.Errorf("read back: %v (-was +is):\n%s", ok, diff)
		}
	})
}
