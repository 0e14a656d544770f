// SPDX-License-Identifier: Apache-2.0

// Package socket reads and writes TCP connections with fewer wake-ups of threads than package net needs.
//
// Go's runtime takes the processor from a thread whose system call lasts 20 us, and wakes another thread for it.
// Its monitor then looks every 20 us for a millisecond. Copying a long frame lasts that long, but it never blocks, so
// this package does not tell the runtime of it. A reader of a long frame also sleeps until all of it has arrived, and
// is not woken for each packet. On loopback addresses, packets are not paced.
package socket
