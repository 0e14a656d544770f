// SPDX-License-Identifier: Apache-2.0

package socket

// TLSRecord is the most bytes that TLS writes with one system call. Unless the connection is corked, each call is a packet.
const TLSRecord = 16 << 10
