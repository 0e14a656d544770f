// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"encoding/json"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
)

// A Message goes from one node to another. It may be lost, duplicated or reordered. Exactly one of Raft, Heartbeat,
// Answer and Change is set.
type Message struct {
	Cluster string `json:",omitempty"` // the cluster id that the sender knows
	From    uint64 // the id of the sender's data directory, which is its id in Raft
	Addr    string // the sender's address
	To      uint64 `json:",omitempty"` // 0: any node at the address

	Raft      []byte             `json:",omitempty"`
	Heartbeat *control.Heartbeat `json:",omitempty"`
	Answer    *Answer            `json:",omitempty"`
	Change    *Change            `json:",omitempty"`
}

// An Answer is the controller's response to a heartbeat.
type Answer struct {
	Refusal string `json:",omitempty"`
}

// A Change asks the controller to commit records. It is committed only if the metadata is still at the offset Base, so
// it is safe to resend.
type Change struct {
	ID      uint64 // random
	Base    int64
	Records json.RawMessage // see [meta.EncodeRecords]
}

// An entry is the data of one entry of Raft's log.
type entry struct {
	Change  uint64          `json:"change,omitempty"` // the id of the [Change] whose records come first, if any
	Records json.RawMessage `json:"records"`
}

// An Envelope is a message with its destination address.
type Envelope struct {
	Addr string
	Message
}

// An Update is the next metadata image.
type Update struct {
	Image   *meta.Image
	Records []meta.Record // the records that produced Image; nil if it came as a snapshot
	Change  uint64        // the id of the [Change] that it includes, or 0
}

// Effects are the outputs of a node, which its driver carries out.
type Effects struct {
	Messages []Envelope
	Updates  []Update
}
