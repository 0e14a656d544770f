// SPDX-License-Identifier: Apache-2.0

package connecttest

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/millrace/millrace/internal/testkit"
)

// A PostgresServer is a PostgreSQL server for a test. It trusts all users, and its superuser is "postgres".
type PostgresServer struct {
	*Process
	Addr string

	dir     string
	command func(program string, args ...string) *exec.Cmd
}

// Postgres starts an empty PostgreSQL server with logical decoding on the loopback interface. Each setting is
// name=value. It uses the version whose initdb is on the PATH, or else the newest one installed by Debian.
func Postgres(t testing.TB, settings ...string) *PostgresServer {
	t.Helper()
	initdb, err := filepath.EvalSymlinks(Program(t, "initdb", "postgresql", "/usr/lib/postgresql/*/bin/initdb"))
	must(t, err)
	dir, err := os.MkdirTemp("", "postgres") //nolint:usetesting // only the test's user can enter t.TempDir
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	var runAs []string
	if os.Geteuid() == 0 { // PostgreSQL does not run as root
		const nobody = 65534
		must(t, os.Chown(dir, nobody, nobody))
		id := strconv.Itoa(nobody)
		runAs = []string{Program(t, "setpriv", "util-linux"), "--reuid", id, "--regid", id, "--clear-groups", "--pdeathsig", "KILL"}
	}
	command := func(program string, args ...string) *exec.Cmd {
		line := append(append(slices.Clip(runAs), filepath.Join(filepath.Dir(initdb), program)), args...)
		cmd := exec.Command(line[0], line[1:]...)
		cmd.Dir = dir
		return cmd
	}
	if text, err := command("initdb", "-D", "data", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("initdb: %v\n%s", err, text)
	}
	addr := testkit.FreeAddr(t)
	host, port, err := net.SplitHostPort(addr)
	must(t, err)
	args := []string{"-D", "data", "-h", host, "-p", port, "-k", ""}
	for _, s := range append([]string{
		"wal_level=logical", "max_replication_slots=50", "max_wal_senders=50", "max_connections=200", "shared_buffers=16MB",
		"log_min_messages=log", "log_min_error_statement=panic", "log_error_verbosity=terse",
		"fsync=off",                       // the page cache survives kill -9
		"dynamic_shared_memory_type=mmap", // so that kill -9 leaves nothing in /dev/shm
	}, settings...) {
		args = append(args, "-c", s)
	}
	return &PostgresServer{Addr: addr, dir: dir, command: command, Process: Server(t, func() *exec.Cmd { return command("postgres", args...) }, func() error {
		return command("pg_isready", "-h", host, "-p", port, "-U", "postgres").Run()
	})}
}

// URL returns the superuser's connection URL for a database.
func (s *PostgresServer) URL(database string) string {
	return "postgres://postgres@" + s.Addr + "/" + database + "?sslmode=disable"
}

// Standby copies the server's data and replication slots, and restarts the server. The copy is a standby that receives
// no further changes. The returned function kills the server and starts the copy in its place, on a new timeline.
func (s *PostgresServer) Standby() (promote func()) {
	s.t.Helper()
	data := filepath.Join(s.dir, "data")
	replace := s.fork(data)
	return func() {
		s.t.Helper()
		replace()
		must(s.t, os.WriteFile(filepath.Join(data, "standby.signal"), nil, 0o644))
		s.Start()
		if text, err := s.command("pg_ctl", "promote", "-D", "data", "-t", "180").CombinedOutput(); err != nil {
			s.t.Fatalf("pg_ctl promote: %v\n%s", err, text)
		}
	}
}
