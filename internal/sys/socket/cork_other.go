// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package socket

import "net"

func setCork(net.Conn, int) {}
