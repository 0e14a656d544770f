// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"fmt"
	"math"
	"time"
)

// started is the record of a broker's start. The incarnation is a number that grows with each start. On a single
// broker, leader epochs and producer ids are derived from it.
type started struct {
	ClusterID   string `json:"clusterId"`
	Incarnation int32  `json:"incarnation"`
}

func (r started) apply(m *Image) error {
	if r.ClusterID == "" || r.Incarnation < m.Incarnation || r.Incarnation == math.MaxInt32 {
		return fmt.Errorf("cluster id %q, incarnation %d", r.ClusterID, r.Incarnation)
	}
	m.ClusterID, m.Incarnation = r.ClusterID, r.Incarnation
	return nil
}

const (
	incarnationsSince = 1_767_225_600 // 2026-01-01 in Unix seconds; incarnations count the seconds since then
	incarnationsLeft  = 1 << 24       // the clock is ignored if it comes this close to overflowing an int32
	producerIDBits    = 20            // log2 of the number of producer ids per incarnation
)

// nextStart returns the records for a broker that starts at the time now.
//
// The incarnation is the time in seconds, because a count of starts would repeat after a data directory is restored
// from a backup. Leader epochs and producer ids would then repeat too. Reused leader epochs would hide the log's
// truncation from clients, and reused producer ids would mix up the records of two producers. If the clock stands
// still, goes back or is far ahead, the incarnation grows by one.
func (m *Image) nextStart(now time.Time) []Record {
	incarnation := m.Incarnation + 1
	if s := now.Unix() - incarnationsSince; s > int64(incarnation) && s < math.MaxInt32-incarnationsLeft {
		incarnation = int32(s)
	}
	return []Record{
		started{ClusterID: m.ClusterID, Incarnation: incarnation},
		ProducerIDs{Next: max(m.NextProducerID, int64(incarnation)<<producerIDBits)},
	}
}

// ProducerIDs is the record that reserves the producer ids below Next.
type ProducerIDs struct {
	Next int64 `json:"next"`
}

func (r ProducerIDs) apply(m *Image) error {
	if r.Next < m.NextProducerID {
		return fmt.Errorf("the next producer id %d is below %d", r.Next, m.NextProducerID)
	}
	m.NextProducerID = r.Next
	return nil
}

// Feature is the record that sets the level of a feature (KIP-584).
type Feature struct {
	Name  string `json:"name"`
	Level int16  `json:"level"`
}

func (r Feature) apply(m *Image) error {
	put(&m.Features, r.Name, r, true)
	return checkNames(r.Name)
}

// A Scope is the kind of resource that [Configs] apply to. Topic configs are in the Topic record instead.
type Scope string

// The scopes. A [Configs] record for ScopeNode or ScopeCluster has no Name.
const (
	ScopeNode          Scope = "node"
	ScopeCluster       Scope = "cluster"
	ScopeBroker        Scope = "broker" // one member of a cluster
	ScopeGroup         Scope = "group"
	ScopeClientMetrics Scope = "clientMetrics"
)

// Configs is the record that replaces all configs that are set on one resource.
type Configs struct {
	Scope Scope             `json:"scope"`
	Name  string            `json:"name,omitempty"`
	Set   map[string]string `json:"set,omitempty"`
}

func (r Configs) apply(m *Image) error {
	switch r.Scope {
	case ScopeNode:
		m.NodeConfigs = r.Set
	case ScopeCluster:
		m.ClusterConfigs = r.Set
	case ScopeBroker:
		put(&m.BrokerConfigs, r.Name, r, len(r.Set) > 0)
	case ScopeGroup:
		put(&m.GroupConfigs, r.Name, r, len(r.Set) > 0)
	case ScopeClientMetrics:
		put(&m.ClientMetrics, r.Name, r, len(r.Set) > 0)
	default:
		return fmt.Errorf("configs of the unknown scope %q", r.Scope)
	}
	return checkNames(r.Name)
}
