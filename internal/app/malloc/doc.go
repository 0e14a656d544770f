// SPDX-License-Identifier: Apache-2.0

// Package malloc keeps glibc's malloc from holding on to freed memory. RocksDB allocates there, and with cgo so do
// Pebble's cache and write buffers. The settings apply to the whole process, so only programs use this package.
package malloc
