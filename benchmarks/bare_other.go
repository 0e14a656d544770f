// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package main

import (
	"context"
	"errors"
)

// bare works on Linux only.
func bare(context.Context, string, *brokerLoad) error {
	return errors.New("bare system calls: Linux is needed")
}
