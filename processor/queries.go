// SPDX-License-Identifier: Apache-2.0

package processor

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/engine"
)

// Queries is how the instances of an application ask each other for the rows of their tasks: package query does it.
// All instances have the same Token, and all or none have TLS.
type Queries struct {
	// Address is the host:port at which others reach this instance, where the program serves query.Handler.
	Address string
	// Token is what others have to send with a question. "": whoever reaches the address may ask.
	Token string
	// TLS is what others are asked by. Nil: without encryption.
	TLS *tls.Config
}

// client makes the connections to the other instances. Each open scan has one. If there are more of them than may be
// idle, a busy service closes and opens connections all the time.
func (q Queries) client() *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: q.TLS, MaxIdleConnsPerHost: 1024, IdleConnTimeout: time.Minute, DisableCompression: true,
	}}
}

// Peers is how other instances are asked, for package query.
func (a *App) Peers() (Queries, *http.Client) { return a.queries, a.peers }

// Beside runs f until it returns, for package query. The end of the application ends its context, and Close waits for
// it. It returns false, and runs nothing, after that.
func (a *App) Beside(f func(ctx context.Context)) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.beside.Err() != nil {
		return false
	}
	a.running.Go(func() { f(a.beside) })
	return true
}

// endBeside ends what runs beside the application.
func (a *App) endBeside() {
	a.mu.Lock()
	a.stop()
	a.mu.Unlock()
	a.running.Wait()
}

// NewClient opens a client of the brokers that the application runs on, for package query. The caller closes it.
func (a *App) NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := a.client(options...)
	if err != nil {
		return nil, fmt.Errorf("open a client: %w", err)
	}
	return client, nil
}

// Engine is what runs the topology, for package query.
func (a *App) Engine() *engine.App { return a.app }
