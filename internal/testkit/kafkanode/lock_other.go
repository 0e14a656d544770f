// SPDX-License-Identifier: Apache-2.0

//go:build !unix

package kafkanode

// Lock does nothing on platforms other than Unix, which cannot run a node anyway.
func Lock(string) (unlock func(), err error) { return func() {}, nil }
