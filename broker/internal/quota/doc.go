// SPDX-License-Identifier: Apache-2.0

// Package quota limits the rates of clients: bytes, request time and topic changes by user and client id (KIP-13,
// KIP-124, KIP-599), and new connections by address (KIP-612).
//
// The clients that share a quota have one account, a token bucket that may go into debt. A request is served when the
// account has no debt, and the response's throttle time is the time needed to repay the new debt (KIP-219). A request
// that arrives too early waits in the account's queue, so opening more connections gains a client nothing. Most
// requests wait before their body is read ([Client.Admit]). A fetch waits after its records are found, because only
// then is its cost known.
//
// Quotas apply per broker. The package starts no goroutine, and takes no lock for a client without a quota.
package quota
