// SPDX-License-Identifier: Apache-2.0

//go:build !synctests

package brokertest

// durableLocks is true if the clock of a testing/synctest bubble can advance while a goroutine waits for one of
// franz-go's locks. That needs the build tag synctests.
const durableLocks = false
