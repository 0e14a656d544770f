// SPDX-License-Identifier: Apache-2.0

package redis_test

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	goredis "github.com/redis/go-redis/v9"

	"github.com/millrace/millrace/connect/redis"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestMain(m *testing.M) { connecttest.Main(m, redis.Plugins()) }

// A server is a Redis of one test.
type server struct {
	*connecttest.Process
	t      *testing.T
	url    string
	client *goredis.Client
}

func start(t *testing.T, flags ...string) *server {
	t.Parallel()
	program, addr, dir := connecttest.Program(t, "redis-server", "redis-server"), testkit.FreeAddr(t), t.TempDir()
	host, port, _ := net.SplitHostPort(addr)
	s := &server{t: t, url: "redis://" + addr, client: goredis.NewClient(&goredis.Options{Addr: addr, Protocol: 2, ReadTimeout: -1, MaxRetries: -1})}
	t.Cleanup(func() { s.client.Close() })
	s.Process = connecttest.Server(t, func() *exec.Cmd {
		return exec.Command(program, append([]string{"--bind", host, "--port", port, "--dir", dir, "--save", ""}, flags...)...)
	}, func() error {
		conn, err := net.Dial("tcp", addr) // the client would log each refusal
		if err != nil {
			return err
		}
		conn.Close()
		return s.client.Ping(context.Background()).Err()
	})
	return s
}

// do runs a command whose arguments have no spaces, and prints its reply.
func (s *server) do(command string) string {
	s.t.Helper()
	var args []any
	for arg := range strings.FieldsSeq(command) {
		args = append(args, arg)
	}
	reply, err := s.client.Do(s.t.Context(), args...).Result()
	if err != nil && err != goredis.Nil { //nolint:errorlint // the client does not wrap it
		s.t.Fatalf("%s: %v", command, err)
	}
	return fmt.Sprint(reply)
}

// has expects the replies of commands: a command, its reply, and so on.
func (s *server) has(pairs ...string) {
	s.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := s.do(pairs[i]); got != pairs[i+1] {
			s.t.Errorf("%s = %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want one with %q", err, want)
	}
}

func wantRejected(t *testing.T, task *connecttest.Task, causes ...string) {
	t.Helper()
	got := task.Rejected()
	if len(got) != len(causes) {
		t.Fatalf("rejected %v, want %q", got, causes)
	}
	for i, want := range causes {
		wantError(t, got[i].Cause, want)
	}
}

func differ[T any](want, got T) error {
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("-want +got:\n%.2000s", diff)
	}
	return nil
}
