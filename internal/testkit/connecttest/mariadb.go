// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
)

// A MySQLServer is a MariaDB or MySQL server with a row-based binary log. Its root user has no password.
type MySQLServer struct {
	*Process
	Addr    string
	Dir     string // of its data and its binary log
	MariaDB bool

	flags []string
}

// MariaDB starts a MariaDB server with additional flags. If MILLRACE_MYSQLD names a mysqld of MySQL 8 or newer, it
// starts that instead.
func MariaDB(t testing.TB, flags ...string) *MySQLServer {
	t.Helper()
	program := os.Getenv("MILLRACE_MYSQLD")
	s := &MySQLServer{Addr: testkit.FreeAddr(t), Dir: filepath.Join(t.TempDir(), "data"), MariaDB: program == ""}
	common := []string{"--no-defaults", "--datadir=" + s.Dir, "--tmpdir=" + filepath.Dir(s.Dir), "--innodb-buffer-pool-size=64M", "--innodb-flush-log-at-trx-commit=2"}
	var install *exec.Cmd
	if s.MariaDB {
		program = Program(t, "mariadbd", "mariadb-server")
		common = append(common, "--innodb-log-file-size=16M", "--debug-no-sync", "--skip-name-resolve")
		install = exec.Command(Program(t, "mariadb-install-db", "mariadb-server"),
			slices.Concat(common, []string{"--skip-test-db", "--auth-root-authentication-method=normal"})...)
	} else {
		install = exec.Command(program, slices.Concat(common, []string{"--initialize-insecure"})...)
		common = append(common, "--mysqlx=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency=ON")
	}
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", install.Path, err, out)
	}
	host, port, _ := net.SplitHostPort(s.Addr) // an address from FreeAddr always parses
	// The socket path is relative to the data directory, because an absolute path may be too long. --user matters only
	// to root.
	s.flags = slices.Concat(common, []string{
		"--bind-address=" + host, "--port=" + port, "--socket=socket", "--user=root", "--character-set-server=utf8mb4",
		"--server-id=1", "--log-bin=binlog", "--binlog-format=ROW",
	}, flags)
	s.Process = Server(t, func() *exec.Cmd { return exec.Command(program, s.flags...) }, s.greets)
	return s
}

// Standby copies the server's data and binary log, and restarts the server. The copy receives no further changes. The
// returned function kills the server and starts the copy in its place, with another server id.
func (s *MySQLServer) Standby() (promote func()) {
	s.t.Helper()
	replace := s.fork(s.Dir)
	return func() {
		s.t.Helper()
		replace()
		s.flags = append(s.flags, "--server-id=2")
		s.Start()
	}
}

// greets returns nil if the server begins a handshake.
func (s *MySQLServer) greets() error {
	c, err := net.Dial("tcp", s.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	var head [5]byte // length, sequence number, protocol version
	err = c.SetDeadline(time.Now().Add(time.Minute))
	if _, readErr := io.ReadFull(c, head[:]); err != nil || readErr != nil || head[4] != 10 {
		return errors.Join(errors.New("no greeting"), err, readErr)
	}
	return nil
}
