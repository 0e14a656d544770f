// SPDX-License-Identifier: Apache-2.0

package application

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/instance"
	"github.com/millrace/millrace/internal/engine/peer"
	"github.com/millrace/millrace/processor"
)

// The paths at which an instance reports only on itself, without asking the other instances.
const (
	StatusPath  = "/api/instance"
	HistoryPath = "/api/instance/history"
)

// A Silent is an instance that does not respond.
type Silent struct {
	Instance string `json:"instance,omitzero"`
	Address  string `json:"address,omitzero"`
	Error    string `json:"error"`
}

// peerTimeout bounds the wait for another instance, and for the brokers.
const peerTimeout = 2 * time.Second

// queryPeers sends a GET to all other instances in parallel, for the path that belongs to each one's address. It
// returns their responses, and the instances that failed to respond.
func queryPeers[T any](ctx context.Context, app *processor.App, path func(address string) string) (answers []T, silent []Silent) {
	self := instance.Of(app)
	ctx, stop := context.WithTimeout(ctx, peerTimeout)
	defer stop()
	var mu sync.Mutex
	var asking sync.WaitGroup
	silent = []Silent{}
	for _, h := range app.Hosts() {
		if h.QueryAddress == self.Address && (self.Address != "" || h.Instance != "" && h.Instance == self.Engine.Instance()) {
			continue // this instance
		}
		asking.Go(func() {
			var answer T
			err := errors.New("it has no query address")
			if h.QueryAddress != "" {
				err = getJSON(ctx, self.Peers, h.QueryAddress+path(h.QueryAddress), &answer)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				silent = append(silent, Silent{h.Instance, h.QueryAddress, err.Error()})
				return
			}
			answers = append(answers, answer)
		})
	}
	asking.Wait()
	slices.SortFunc(silent, func(a, b Silent) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.Instance, b.Instance))
	})
	return answers, silent
}

// request builds a request to another instance, with the token.
func request(ctx context.Context, client peer.Client, method, where string, body io.Reader) (*http.Request, error) {
	scheme := "http://"
	if client.TLS {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, method, scheme+where, body)
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", where, err)
	}
	if client.Token != "" {
		req.Header.Set("Authorization", "Bearer "+client.Token)
	}
	return req, nil
}

func getJSON(ctx context.Context, client peer.Client, where string, answer any) (err error) {
	req, err := request(ctx, client, http.MethodGet, where, nil)
	if err != nil {
		return err
	}
	resp, err := client.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode == http.StatusUnauthorized {
		return errors.New("it rejects this instance's token: all instances need the same token")
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s answers %s", where, resp.Status)
	}
	return json.UnmarshalRead(io.LimitReader(resp.Body, 64<<20), answer)
}
