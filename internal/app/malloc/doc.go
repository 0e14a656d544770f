// SPDX-License-Identifier: Apache-2.0

// Package malloc keeps glibc's malloc from holding on to freed memory. RocksDB allocates with malloc, and in cgo builds
// so do Pebble's cache and write buffers. The settings affect the whole process, so only main programs use this
// package.
package malloc
