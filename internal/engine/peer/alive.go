// SPDX-License-Identifier: Apache-2.0

package peer

import (
	"context"
	"errors"
	"net/http"
	"syscall"
	"time"
)

// AlivePath is the URL path for an [Alive] request.
const AlivePath = "/peers/alive"

// Alive is a liveness request to an instance.
type Alive struct {
	Hold bool // delay the response, so that a request is open when the instance closes or dies
}

// memberHeader carries the member id of a running instance. A restarted process gets a different id from the group.
const memberHeader = "Millrace-Member"

const (
	// holdTime is how long the response to a request with Hold is delayed. It is short, because an HTTP server that
	// shuts down waits for open requests.
	holdTime = 2 * time.Second
	// requestTimeout limits a request.
	requestTimeout = holdTime + 3*time.Second
	// A process counts as dead after this number of consecutive refused connections. The attempts are refusalGap apart.
	refusals   = 4
	refusalGap = 100 * time.Millisecond
	// retryGap is the time between two requests to an instance that is not known to be running.
	retryGap = time.Second
)

// Answer responds to q. The function member returns the instance's member id, or "" if it has none. The channel closing
// is closed when the instance begins to shut down.
func (q Alive) Answer(ctx context.Context, w http.ResponseWriter, member func() string, closing <-chan struct{}) {
	if q.Hold {
		wait(ctx, holdTime, closing)
	}
	select {
	case <-closing:
	default:
		w.Header().Set(memberHeader, member())
	}
	w.WriteHeader(http.StatusNoContent)
}

// AwaitRunning waits until an instance runs at addr, and returns its member id. It returns "" if ctx ends first.
func (c Client) AwaitRunning(ctx context.Context, addr string) string {
	for ; ctx.Err() == nil; wait(ctx, retryGap, nil) {
		if member, err := c.askAlive(ctx, addr, Alive{}); err == nil && member != "" {
			return member
		}
	}
	return ""
}

// AwaitEnd waits until the instance at addr has closed or died, or until ctx ends. member is the instance's member id.
// If the process has died, AwaitEnd returns its last member id. Otherwise it returns "".
//
// A process has died if its machine refuses connections to its port and it has not announced a shutdown. A missing
// response proves nothing, because the process may be suspended or unreachable.
func (c Client) AwaitEnd(ctx context.Context, addr, member string) (dead string) {
	for refused := 0; ctx.Err() == nil && member != ""; {
		said, err := c.askAlive(ctx, addr, Alive{Hold: true})
		if refused++; !errors.Is(err, syscall.ECONNREFUSED) {
			refused = 0
		}
		switch {
		case err == nil:
			member = said
		case refused == refusals:
			return member
		default:
			wait(ctx, refusalGap, nil)
		}
	}
	return ""
}

// askAlive sends q, and returns the member id in the response, or "".
func (c Client) askAlive(ctx context.Context, addr string, q Alive) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := c.Request(ctx, addr, AlivePath, q)
	if err != nil {
		return "", err
	}
	resp, err := c.HTTP.Do(req)
	if err != nil {
		return "", err
	}
	return resp.Header.Get(memberHeader), resp.Body.Close()
}

// wait returns after d, or earlier if ctx ends or stop is closed.
func wait(ctx context.Context, d time.Duration, stop <-chan struct{}) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-stop:
	case <-ctx.Done():
	}
}
