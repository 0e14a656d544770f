// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"encoding/binary"
	"fmt"
	"strconv"
)

// Broker is the record that registers a member of a cluster, or changes its state. Only the controller writes it.
type Broker struct {
	ID        int32  `json:"id"`
	Directory uint64 `json:"directory"`       // the random id of its data directory, and its id in Raft
	Start     int64  `json:"start"`           // how often the directory was opened
	Nonce     uint32 `json:"nonce,omitempty"` // random; differs if a copy of the directory is started
	Epoch     int64  `json:"epoch"`           // the metadata offset at which this start was registered

	Addr      string     `json:"addr"` // the address of its inter-broker listener
	Rack      string     `json:"rack,omitempty"`
	Endpoints []Endpoint `json:"endpoints,omitempty"`

	Fenced   bool  `json:"fenced,omitempty"`   // it is starting, stopped or unreachable
	FencedAt int64 `json:"fencedAt,omitempty"` // the metadata offset at which it was last fenced
	// Draining means that the broker is stopping or that its disk is failing. Other brokers take over its partitions
	// where they can.
	Draining bool `json:"draining,omitempty"`
}

// An Endpoint is the advertised address of a listener for clients.
type Endpoint struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port int32  `json:"port"`
}

// Serves reports whether the broker may join in-sync sets and be elected.
func (r *Broker) Serves() bool { return r.ID > 0 && !r.Fenced && !r.Draining }

func brokerKey(id int32) string { return string(binary.BigEndian.AppendUint32(nil, uint32(id))) }

func (r Broker) apply(m *Image) error {
	if r.ID <= 0 || r.Directory == 0 {
		return fmt.Errorf("broker %d with the directory %x", r.ID, r.Directory)
	}
	put(&m.Brokers, brokerKey(r.ID), r, true)
	return checkNames(r.Addr, r.Rack)
}

// RemoveBroker is the record that takes a broker out of its cluster.
type RemoveBroker struct {
	ID int32 `json:"id"`
}

func (r RemoveBroker) apply(m *Image) error {
	put(&m.Brokers, brokerKey(r.ID), Broker{}, false)
	put(&m.BrokerConfigs, strconv.Itoa(int(r.ID)), Configs{}, false)
	return nil
}

// Broker returns the broker with an id.
func (m *Image) Broker(id int32) (Broker, bool) { return m.Brokers.Get(brokerKey(id)) }

// BrokerWith returns the broker that has a data directory.
func (m *Image) BrokerWith(directory uint64) (Broker, bool) {
	for b := range m.Brokers.All() {
		if b.Directory == directory {
			return b, true
		}
	}
	return Broker{}, false
}

// ConfigsOfBroker returns the configs that are set on one member of a cluster.
func (m *Image) ConfigsOfBroker(id int32) map[string]string {
	c, _ := m.BrokerConfigs.Get(strconv.Itoa(int(id)))
	return c.Set
}
