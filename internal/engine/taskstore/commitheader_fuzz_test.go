// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/task"
)

func FuzzCommitHeader(f *testing.F) {
	at := InputPosition{TopicID: [16]byte{1, 2}, Position: kafkaio.Position{Offset: 7, Epoch: 3, Metadata: task.NewMetadata()}}
	h := &CommitHeader{Number: 5, Stores: []uint64{1, 2}, Inputs: map[string]InputPosition{"in": at, "more": {}}, Previous: map[string]InputPosition{"in": {}}, Formats: at.Metadata}
	f.Add(h.encode())
	f.Add(h.encode()[:40])
	f.Fuzz(func(t *testing.T, b []byte) {
		h, ok := decodeCommitHeader(b)
		if !ok {
			return
		}
		again, ok := decodeCommitHeader(h.encode())
		if diff := cmp.Diff(h, again); !ok || diff != "" {
			t.Errorf("read back: %v (-was +is):\n%s", ok, diff)
		}
	})
}
