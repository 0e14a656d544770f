// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// isolate gives a program its own process group, and makes it die with the test process.
func isolate(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Pdeathsig = true, syscall.SIGKILL
}

// killAll kills a program's process group, and any children that have left the group, as PostgreSQL's do.
func killAll(p *os.Process) {
	_ = p.Signal(syscall.SIGSTOP) // keep it from forking more children; it may have exited already
	pid := strconv.Itoa(p.Pid)
	children, _ := os.ReadFile("/proc/" + pid + "/task/" + pid + "/children")
	for child := range strings.FieldsSeq(string(children)) {
		if n, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(n, syscall.SIGKILL)
		}
	}
	_ = syscall.Kill(-p.Pid, syscall.SIGKILL)
}
