// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package server

import (
	"errors"
	"net"
	"os"
)

const canSendFile = false

func sendFile(*net.TCPConn, *os.File, int64, int, int) (int, error) { return 0, errors.ErrUnsupported }
