// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// A Source listens for POST and PUT requests, and turns their bodies into records. It responds with 200 once all
// records of a request are committed. Requests that arrive during a commit are committed together in the next
// transaction.
type Source struct {
	Listen   string `connect:"listen,required" doc:"HOST:PORT. Without a host, the loopback interface."`
	Path     string `connect:"path" doc:"The only path that is served. By default, all are."`
	Format   string `connect:"format" default:"auto" oneof:"auto,json,jsonl,lines,whole" doc:"How a body is divided into records. auto uses its Content-Type."`
	KeyField string `connect:"key.field" doc:"The field of a JSON record that is its key, with dots for nested ones."`
	// KeyHeader supplies the key of records that lack KeyField.
	KeyHeader   string   `connect:"key.header" doc:"The header of a request that is the key of its records."`
	CopyHeaders []string `connect:"copy.headers" doc:"Headers of a request that its records get."`

	Token    string `connect:"token,secret" doc:"The bearer token that clients must send."`
	User     string `connect:"user" doc:"The user that clients must send by basic authentication."`
	Password string `connect:"password,secret" doc:"The user's password."`
	Cert     string `connect:"tls.cert" doc:"A PEM file with the server's certificate. It switches TLS on."`
	Key      string `connect:"tls.key" doc:"A PEM file with its private key."`
	CA       string `connect:"tls.ca" doc:"A PEM file of certificate authorities. Clients must present a certificate signed by one of them."`

	MaxRequestBytes int64         `connect:"max.request.bytes" default:"33554432" doc:"The largest body, after decompression."`
	MaxRecordBytes  int           `connect:"max.record.bytes" default:"1000000" doc:"The largest record. It must fit the topic's max.message.bytes."`
	Timeout         time.Duration `connect:"request.timeout.ms" default:"1m" doc:"How long a client may take to send a request, and to read the response."`
}

// Check validates the options.
func (s Source) Check() error {
	_, err := s.address()
	switch {
	case err != nil:
		return err
	case s.Path != "" && !strings.HasPrefix(s.Path, "/"):
		return fmt.Errorf("path: %q must begin with a slash", s.Path)
	case (s.User == "") != (s.Password == ""):
		return errors.New("user and password go together")
	case (s.Cert == "") != (s.Key == "") || s.CA != "" && s.Cert == "":
		return errors.New("tls.cert and tls.key go together, and tls.ca needs them")
	case s.MaxRequestBytes < 0 || s.MaxRequestBytes > 1<<30:
		return errors.New("max.request.bytes: want 1 to 1073741824")
	case s.MaxRecordBytes < 0:
		return errors.New("max.record.bytes: want a number above 0")
	}
	return nil
}

// MaxTasks returns 1, because only one task can listen on an address.
func (Source) MaxTasks() int { return 1 }

// Consumes returns true, so that a dry run does not start the source. A dry run would acknowledge data without storing
// it, and the client would never resend it.
func (Source) Consumes() bool { return true }

func (s Source) address() (string, error) {
	text := s.Listen
	if !strings.Contains(text, ":") {
		text = ":" + text
	}
	host, port, err := net.SplitHostPort(text)
	if _, notPort := strconv.ParseUint(port, 10, 16); err != nil || notPort != nil {
		return "", fmt.Errorf("listen: %q is neither HOST:PORT nor a port", s.Listen)
	}
	return net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port), nil
}

// Follows implements [connect.Follower].
func (Source) Follows() bool { return true }

// Read implements [connect.SourceConnector].
func (s Source) Read(ctx context.Context, task *connect.Task, out connect.Output) error {
	listener, err := s.listen(ctx, task.Log)
	if err != nil {
		return err
	}
	h := newHandler(s, listener.Addr(), task.Log)
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	stop := serve(listener, &http.Server{
		Handler: h, ReadTimeout: s.Timeout, WriteTimeout: s.Timeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10,
		ErrorLog: slog.NewLogLogger(task.Log.Handler(), slog.LevelDebug),
	}, fail)
	defer stop()
	defer close(h.closed)
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case first := <-h.posts:
			if err := commit(out, first, h.posts); err != nil {
				return err
			}
		}
	}
}

func (s Source) listen(ctx context.Context, log *slog.Logger) (net.Listener, error) {
	address, err := s.address()
	if err != nil {
		return nil, err
	}
	secure, err := httpclient.TLS(s.CA, s.Cert, s.Key)
	if err != nil {
		return nil, err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("open the port: %w", err)
	}
	log.Info("listening", "address", listener.Addr().String(), "tls", secure != nil)
	if !isLoopback(listener.Addr()) && s.Token == "" && s.User == "" && s.CA == "" {
		log.Warn("anybody who reaches the address can write to the topic: set token, user or tls.ca")
	}
	if secure != nil {
		listener = tls.NewListener(listener, clientconfig.ServerOf(secure))
	}
	return listener, nil
}

func isLoopback(a net.Addr) bool { return a.(*net.TCPAddr).IP.IsLoopback() }

// serve runs a server until the returned function stop is called. That function gives responses in flight two seconds
// to finish, and waits for all connections to close.
func serve(listener net.Listener, server *http.Server, fail func(error)) (stop func()) {
	var running sync.WaitGroup
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			running.Add(1)
		case http.StateClosed:
			running.Done()
		default:
		}
	}
	running.Go(func() { fail(fmt.Errorf("accept connections: %w", server.Serve(listener))) })
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		if server.Shutdown(ctx) != nil {
			_ = server.Close() // the listener is closed already
		}
		running.Wait()
	}
}

// commit writes the records of one request in a transaction. For up to 100 ms, it adds any further requests that are
// already waiting. It then commits, and reports the outcome to all these requests.
func commit(out connect.Output, next *post, waiting <-chan *post) (err error) {
	var taken []*post
	defer func() {
		for _, p := range taken {
			p.committed <- err == nil
		}
	}()
	for began := time.Now(); next != nil; {
		taken = append(taken, next)
		for i, value := range next.values {
			if err := out.Send(connect.Record{Key: next.key(i), Value: value, Headers: next.headers}); err != nil {
				return err
			}
		}
		if next = nil; time.Since(began) < 100*time.Millisecond {
			select {
			case next = <-waiting:
			default:
			}
		}
	}
	return out.Commit()
}
