// SPDX-License-Identifier: Apache-2.0

package server

import (
	"net/netip"
	"slices"
	"testing"
)

func TestAFullLobbyEvictsTheOldestOfTheMostCrowdedAddress(t *testing.T) {
	var l pendingLogins
	var evicted []int
	l.enter(&Conn{Addr: netip.MustParseAddr("192.0.2.1")}, func(error) { t.Error("the only one of its address is evicted") })
	for i := range maxPendingLogins + 2 {
		l.enter(&Conn{Addr: netip.MustParseAddr("192.0.2.2")}, func(error) { evicted = append(evicted, i) })
	}
	if l.makeRoom(new(Listener)) || !slices.Equal(evicted, []int{0, 1, 2}) {
		t.Errorf("evicted %v, want the first three, and none for another listener", evicted)
	}
}
