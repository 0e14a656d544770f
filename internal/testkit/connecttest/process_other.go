// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package connecttest

import (
	"os"
	"os/exec"
)

func isolate(*exec.Cmd) {}

func killAll(p *os.Process) { _ = p.Kill() } // it may have ended
