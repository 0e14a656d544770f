// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
)

// isolate gives a program a process group of its own, and has it die with the test's process.
func isolate(cmd *exec.Cmd) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = &syscall.SysProcAttr{}
	}
	cmd.SysProcAttr.Setpgid, cmd.SysProcAttr.Pdeathsig = true, syscall.SIGKILL
}

// killAll kills a program's group, and those of its children that have left it, as PostgreSQL's do.
func killAll(p *os.Process) {
	_ = p.Signal(syscall.SIGSTOP) // so that it gets no more children; it may have ended
	pid := strconv.Itoa(p.Pid)
	children, _ := os.ReadFile("/proc/" + pid + "/task/" + pid + "/children")
	for child := range strings.FieldsSeq(string(children)) {
		if n, err := strconv.Atoi(child); err == nil {
			_ = syscall.Kill(n, syscall.SIGKILL)
		}
	}
	_ = syscall.Kill(-p.Pid, syscall.SIGKILL)
}
