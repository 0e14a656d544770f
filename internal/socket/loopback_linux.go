// SPDX-License-Identifier: Apache-2.0

package socket

import "syscall"

// unpace chooses Reno, which every kernel has and every user may choose. It must precede the connection: BBR's pacing
// outlasts BBR.
func unpace(fd uintptr) {
	_ = syscall.SetsockoptString(int(fd), syscall.IPPROTO_TCP, syscall.TCP_CONGESTION, "reno") // any other works too
}
