// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/backoff"
)

// maxLoginFrames limits the requests before a login. It is twice what a client needs: ApiVersions in two versions, the
// SASL handshake, and two SASL messages.
const maxLoginFrames = 10

// errLoginFailed closes a connection whose authentication failure is already logged.
var errLoginFailed = errors.New("authentication failed")

// login performs the TLS handshake and SASL within RequestTimeout, and reports whether they succeeded. Its requests are
// not charged to the request memory budget, and it ends early if pendingLogins evicts the connection.
func (c *Conn) login(ctx context.Context) bool {
	if c.Listener.TLS == nil && c.Listener.SASL == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, c.s.cfg.RequestTimeout)
	defer cancel()
	ctx, evict := context.WithCancelCause(ctx)
	defer evict(nil)
	c.s.pending.enter(c, evict)
	socket := c.nc
	keep := context.AfterFunc(ctx, func() { _ = socket.Close() })

	err := c.loginTLS(ctx)
	if err == nil {
		err = c.loginSASL(ctx)
	}
	if err != nil && ctx.Err() == nil && !isDisconnect(err) && !errors.Is(err, errLoginFailed) {
		observer{c}.Failed(ctx, err)
	}
	c.s.pending.leave(c)
	if keep() && ctx.Err() == nil {
		return err == nil
	}
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		c.Listener.logins[dropped].Add(1)
		c.log.Warn("connection closed before it has authenticated", "listener", c.Listener.Name, "err", cause)
	}
	return false
}

func (c *Conn) loginTLS(ctx context.Context) error {
	l := c.Listener
	if l.TLS == nil {
		return nil
	}
	secured := tls.Server(c.nc, l.TLS.TLS())
	if err := secured.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	c.nc = secured
	shown := secured.ConnectionState().PeerCertificates
	if len(shown) == 0 || l.SASL != nil {
		return nil
	}
	user, err := l.TLS.User(shown[0].RawSubject)
	if err == nil {
		observer{c}.Authenticated(user)
	}
	return err
}

func (c *Conn) loginSASL(ctx context.Context) error {
	if c.Listener.SASL == nil {
		return nil
	}
	c.SASL = c.Listener.SASL.NewSession(observer{c})
	for range maxLoginFrames {
		if err := c.loginStep(ctx); err != nil || c.SASL.User() != "" {
			return err
		}
	}
	return fmt.Errorf("no login after %d requests", maxLoginFrames)
}

// loginStep reads one frame and answers it.
func (c *Conn) loginStep(ctx context.Context) error {
	var head head
	if _, err := io.ReadFull(c.nc, head[:]); err != nil {
		return err
	}
	size, err := head.size(c.Listener.LoginMaxBytes)
	if err != nil {
		return fmt.Errorf("before the login (sasl.server.max.receive.size): %w", err)
	}
	frame, err := io.ReadAll(io.LimitReader(c.nc, int64(size)))
	if err != nil || len(frame) < size {
		return errors.Join(err, io.EOF)
	}
	c.Timing.Arrive(time.Now(), len(head)+size)
	a := Answer{charge: c.s.answers.Charge()}
	return c.finish(ctx, &a, c.answer(ctx, frame, &a))
}

// answer passes a frame to the handler if the SASL state allows it.
func (c *Conn) answer(ctx context.Context, frame []byte, out *Answer) error {
	if c.SASL == nil {
		return c.s.cfg.Handler(ctx, c, frame, out)
	}
	now := time.Now()
	if c.SASL.Raw() {
		if reply := c.SASL.Next(ctx, now, frame); !c.SASL.Over() {
			out.Buf = append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...)
		}
		return nil
	}
	if len(frame) < 2 {
		return errFrameSize
	}
	switch key := kmsg.Key(binary.BigEndian.Uint16(frame)); {
	case c.SASL.Allows(key, now):
		return c.s.cfg.Handler(ctx, c, frame, out)
	case c.SASL.Expired(now):
		c.Listener.logins[expired].Add(1)
		return fmt.Errorf("the session of %s has expired without a re-authentication", c.Principal)
	default:
		return fmt.Errorf("the request %s was sent without a login: the listener is %s", key.Name(), c.Listener.Protocol)
	}
}

// close closes the connection. The TLS close_notify alert may take up to shutdownGrace.
func (c *Conn) close() {
	if secured, ok := c.nc.(*tls.Conn); ok {
		defer time.AfterFunc(shutdownGrace, func() { _ = secured.NetConn().Close() }).Stop()
	}
	_ = c.nc.Close()
}

// An observer counts and logs the logins of a connection.
type observer struct{ *Conn }

// Authenticated implements sasl.Observer.
func (o observer) Authenticated(user string) {
	if o.loggedIn {
		o.Listener.logins[renewed].Add(1)
		return
	}
	o.Principal, o.loggedIn = "User:"+user, true
	o.Listener.logins[succeeded].Add(1)
	o.log.Debug("authenticated", "listener", o.Listener.Name, "principal", o.Principal)
}

// Failed implements sasl.Observer. It returns after FailureDelay.
func (o observer) Failed(ctx context.Context, cause error) {
	o.Listener.logins[failed].Add(1)
	o.log.Warn("authentication failed", "listener", o.Listener.Name, "err", fmt.Sprintf("%.500s", cause.Error()))
	defer o.Timing.Waited(time.Now())
	_ = backoff.Sleep(ctx, o.s.cfg.FailureDelay) // the next step sees the end of ctx
}
