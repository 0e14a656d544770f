// SPDX-License-Identifier: Apache-2.0

// Package quota limits the rates of clients: bytes, request time and topic changes by user and client id
// (KIP-13, KIP-124, KIP-599), and new connections by address (KIP-612).
//
// The clients that share a quota have one account, a token bucket that may go into debt. A request is served when
// the account has no debt, and the response says how long the new debt lasts (KIP-219). A request that comes
// earlier waits in the account's queue, so more connections get no more. It waits before its body is read
// ([Client.Admit]), except for a fetch, whose cost is known only when its records are found.
//
// Quotas count per broker. The package starts no goroutine, and takes no lock for a client without a quota.
package quota
