// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/connect/mysql"
	"github.com/millrace/millrace/internal/testkit/connecttest"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

func TestBadOptionsAreNamedWithoutThePassword(t *testing.T) {
	for want, s := range map[string]mysql.Source{
		"url: it needs a host":    {Prefix: "p"},
		"url: it needs a user":    {Prefix: "p", Host: "db"},
		"url: write it as":        {Prefix: "p", URL: "mysql://u:hunter2@db:x"},
		"%-escapes":               {Prefix: "p", URL: "mysql://u:1/hunter2@db"},
		"takes no parameters":     {Prefix: "p", URL: "mysql://u@db?password=hunter2"},
		"topic.prefix":            {Prefix: "a b", URL: "mysql://u:hunter2@db"},
		"table.include.list":      {Prefix: "p", URL: "mysql://u@db", Tables: []string{"a)|(b"}},
		"both or neither":         {Prefix: "p", URL: "mysql://u@db", SSLCert: "c.pem"},
		"needs database.ssl.mode": {Prefix: "p", URL: "mysql://u@db", SSLCA: "ca.pem"},
	} {
		err := s.Check()
		if wantError(t, err, want); err != nil && strings.Contains(err.Error(), "hunter2") {
			t.Errorf("the password is in %q", err)
		}
	}
}

func TestSettingsThatLoseChangesAreRefused(t *testing.T) {
	s := shared(t)
	_, r := s.database(t)
	s.set(t, "binlog_format", "MIXED")
	s.set(t, "binlog_row_image", "MINIMAL")
	err := r.run()
	wantError(t, err, "SET GLOBAL binlog_format = 'ROW'")
	wantError(t, err, "SET GLOBAL binlog_row_image = 'FULL'")
}

func TestThePrivilegesOfTheManualSuffice(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	user := db.name + "@'127.0.0.1'"
	db.exec("CREATE TABLE t SELECT 1 AS a", "CREATE USER "+user+" IDENTIFIED BY 'p@ss/w'", "GRANT SELECT ON "+db.name+".* TO "+user)
	r.source.User, r.source.Password = db.name, "wrong"
	wantError(t, r.run(), "Access denied")
	r.source.Password = "p@ss/w"
	wantError(t, r.run(), "privilege")
	db.exec("GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO " + user)
	if !s.MariaDB {
		wantError(t, r.run(), "RELOAD and LOCK TABLES")
		db.exec("GRANT RELOAD ON *.* TO "+user, "GRANT LOCK TABLES ON "+db.name+".* TO "+user)
	}
	r.tells("t t a", "r t {a:1}")
	db.exec("DROP TABLE t", "CREATE TABLE u SELECT 2 AS b")
	r.tells("t t", "t u b", "c u {b:2}")
}

// An ear hears what clients send, before the server does.
type ear func(sent []byte)

func (e ear) Write(sent []byte) (int, error) {
	e(sent)
	return len(sent), nil
}

// relay passes connections on to a server until ctx ends. Then they stay open, and silent.
func relay(ctx context.Context, t *testing.T, to string, hear ear) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() {
		listener.Close()
		wg.Wait()
	})
	wg.Go(func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { in.Close() })
			if out, err := net.Dial("tcp", to); err == nil {
				context.AfterFunc(ctx, func() { out.Close() })
				wg.Go(func() { _, _ = io.Copy(in, out) })
				wg.Go(func() { _, _ = io.Copy(out, io.TeeReader(in, hear)) })
			}
		}
	})
	return listener.Addr().String()
}

func TestAServerThatFallsSilentFailsTheTask(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	r.tells()
	db.exec("CREATE TABLE t (a int)")
	ctx, silence := context.WithCancel(t.Context())
	defer silence()
	r.source.URL, r.source.Timeout = "mysql://root@"+relay(ctx, t, s.Addr, func([]byte) {})+"/"+db.name, time.Second
	r.crash = func() bool {
		if len(r.events) > 0 {
			silence()
		}
		return false
	}
	r.until = logPoint{File: "never"}
	wantError(t, r.read(), "has not responded for")
}

func TestTLSVerifiesWhatItsModeSays(t *testing.T) {
	t.Parallel()
	ca := securetest.NewCA(t)
	own, client := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "db"}, DNSNames: []string{"db"}}), ca.Issue(t, "client")
	s := start(t, "--ssl-ca="+ca.File, "--ssl-cert="+own.CertFile, "--ssl-key="+own.KeyFile)
	db, r := s.database(t)
	db.exec("CREATE USER u REQUIRE X509", "GRANT ALL ON *.* TO u", "CREATE TABLE t (a int)")
	r.source.User, r.source.SSLCert, r.source.SSLKey = "u", client.CertFile, client.KeyFile
	r.tells("t t a")
	r.source.SSLMode = "disabled"
	wantError(t, r.run(), "Access denied")
	r.source.SSLMode, r.source.SSLCA = "verify_ca", securetest.NewCA(t).File
	wantError(t, r.run(), "unknown authority")
	r.source.SSLMode, r.source.SSLCA = "verify_identity", ca.File
	wantError(t, r.run(), "127.0.0.1 because")
	r.source.SSLMode = "verify_ca"
	db.exec("INSERT INTO t VALUES (1)")
	r.tells("c t {a:1}")
}

func TestALogThatCannotBeContinuedIsRefused(t *testing.T) {
	t.Parallel()
	s := start(t)
	db, r := s.database(t)
	db.exec("CREATE TABLE t (a int PRIMARY KEY)")
	r.tells("t t a")
	cut := func(to logPoint) {
		s.Kill()
		if err := os.Truncate(filepath.Join(s.Dir, to.File), int64(to.Pos)); err != nil {
			t.Fatal(err)
		}
		s.Start()
		db = s.session(t, db.name)
	}

	// A crash in the middle of a transaction's events is no gap. The table of this one is not followed.
	db.exec("INSERT INTO t VALUES (1)", "CREATE TABLE mysql.other (a int)", "INSERT INTO mysql.other VALUES (1)")
	end := s.logEnd(t)
	cut(logPoint{end.File, end.Pos - 5})
	db.exec("INSERT INTO t VALUES (2)")
	r.tells("c t {a:1}", "c t {a:2}")
	if s.MariaDB { // MySQL mends its log
		r.logged("ends in half a transaction")
	}

	end = s.logEnd(t)
	db.exec("INSERT INTO t VALUES (3)")
	r.tells("c t {a:3}")
	cut(end)
	wantError(t, r.run(), "has lost its tail")
	r.source.Snapshot = "when_needed"
	r.tells("t t a", "r t {a:1}", "r t {a:2}", "r t {a:3}")
	r.source.Snapshot = "initial"

	kept := maps.Clone(r.positions)
	for part, position := range kept { // as if they were those of a file of the same name and another age
		r.positions[part] = []byte(strings.Replace(string(position), " at 2", " at 1", 1))
	}
	wantError(t, r.run(), "reset or is another server's")

	r.positions = kept
	db.exec("FLUSH BINARY LOGS")
	connecttest.Await(t, "the purge", func() error { // the server keeps a file until its transactions are durable
		db.exec("FLUSH ENGINE LOGS", "PURGE BINARY LOGS TO '"+s.logEnd(t).File+"'")
		if files, _ := filepath.Glob(filepath.Join(s.Dir, "binlog.??????")); len(files) != 1 {
			return fmt.Errorf("files %v", files)
		}
		return nil
	})
	wantError(t, r.run(), "was purged")
}
