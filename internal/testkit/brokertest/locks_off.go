// SPDX-License-Identifier: Apache-2.0

//go:build !synctests

package brokertest

// durableLocks is true if virtual time can advance while a goroutine waits for one of franz-go's locks.
const durableLocks = false
