// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"fmt"
	"slices"
)

// A snapshot is the serialized form of an image.
type snapshot struct {
	ClusterID      string  `json:"clusterId"`
	Incarnation    int32   `json:"incarnation"`
	NextProducerID int64   `json:"nextProducerId"`
	Offset         int64   `json:"offset"`
	Topics         []Topic `json:"topics"`

	NodeConfigs    map[string]string            `json:"nodeConfigs,omitempty"`
	ClusterConfigs map[string]string            `json:"clusterConfigs,omitempty"`
	GroupConfigs   map[string]map[string]string `json:"groupConfigs,omitempty"`

	// From version 2 on:
	ClientMetrics map[string]map[string]string `json:"clientMetrics,omitempty"`
	Users         []User                       `json:"users,omitempty"`
	DecoyKey      []byte                       `json:"decoyKey,omitempty"`
	ACLs          []ACL                        `json:"acls,omitempty"`
	Quotas        []Quota                      `json:"quotas,omitempty"`
	Features      []Feature                    `json:"features,omitempty"`

	// Only in a cluster:
	Brokers       []Broker    `json:"brokers,omitempty"`
	Partitions    []Partition `json:"partitions,omitempty"`
	BrokerConfigs []Configs   `json:"brokerConfigs,omitempty"`
}

func snapshotOf(m *Image) *snapshot {
	return &snapshot{
		ClusterID: m.ClusterID, Incarnation: m.Incarnation, NextProducerID: m.NextProducerID, Offset: m.Offset,
		Topics:      slices.Collect(m.Topics.All()),
		NodeConfigs: m.NodeConfigs, ClusterConfigs: m.ClusterConfigs,
		GroupConfigs: setsByName(m.GroupConfigs), ClientMetrics: setsByName(m.ClientMetrics),
		DecoyKey: m.DecoyKey, Users: slices.Collect(m.Users.All()), ACLs: slices.Collect(m.ACLs.All()),
		Quotas: slices.Collect(m.Quotas.All()), Features: slices.Collect(m.Features.All()),
		Brokers: slices.Collect(m.Brokers.All()), Partitions: slices.Collect(m.Partitions.All()),
		BrokerConfigs: slices.Collect(m.BrokerConfigs.All()),
	}
}

func setsByName(t Table[Configs]) map[string]map[string]string {
	sets := make(map[string]map[string]string, t.Len())
	for c := range t.All() {
		sets[c.Name] = c.Set
	}
	return sets
}

// fitsVersion1 reports whether a release that knows only version 1 would preserve the whole snapshot. Losing [DecoyKey]
// is acceptable, because that key matters only if there are users.
func (s *snapshot) fitsVersion1() bool {
	return len(s.ClientMetrics)+len(s.Users)+len(s.ACLs)+len(s.Quotas)+len(s.Features) == 0
}

// image rebuilds the image by applying records, which also validates it.
func (s *snapshot) image() (*Image, error) {
	records := slices.Concat([]Record{
		started{ClusterID: s.ClusterID, Incarnation: s.Incarnation},
		ProducerIDs{Next: s.NextProducerID},
		DecoyKey{Key: s.DecoyKey},
		Configs{Scope: ScopeNode, Set: s.NodeConfigs},
		Configs{Scope: ScopeCluster, Set: s.ClusterConfigs},
	}, asRecords(s.Topics), asRecords(s.Users), asRecords(s.ACLs), asRecords(s.Quotas), asRecords(s.Features),
		asRecords(s.Brokers), asRecords(s.Partitions), asRecords(s.BrokerConfigs))
	for name, set := range s.GroupConfigs {
		records = append(records, Configs{Scope: ScopeGroup, Name: name, Set: set})
	}
	for name, set := range s.ClientMetrics {
		records = append(records, Configs{Scope: ScopeClientMetrics, Name: name, Set: set})
	}
	m, err := new(Image).Apply(records...)
	if err != nil {
		return nil, err
	}
	if m.Topics.Len() != len(s.Topics) {
		return nil, fmt.Errorf("%d topics have %d names", len(s.Topics), m.Topics.Len())
	}
	m.Offset = s.Offset
	return m, nil
}

func asRecords[R Record](rows []R) []Record {
	records := make([]Record, len(rows))
	for i, r := range rows {
		records[i] = r
	}
	return records
}
