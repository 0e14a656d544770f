// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// maxPooled bounds the clients of a pool, and with them the connections that produce to a broker.
const maxPooled = 8

// A pool lends lanes the clients that they produce with. A client has one connection to a broker for that, and a broker
// handles one request of a connection at a time: lanes that share a client wait for each other. The clients do
// nothing else, since a write that blocks holds back all of a client's requests to that broker, fetches too.
type pool struct {
	options []kgo.Opt // beside the link's

	mu      sync.Mutex
	clients []*kgo.Client
	lanes   []int // by client
}

// borrow returns a client that no lane uses or, if the pool is full, the one that the fewest use.
func (p *pool) borrow(ctx context.Context, k *Kafka) (*kgo.Client, error) {
	seeds, err := k.seeds(ctx)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.lanes, 0) && len(p.clients) < maxPooled {
		client, err := k.clientAfter(k.ctx, k.produceOptions(), append([]kgo.Opt{kgo.SeedBrokers(seeds...)}, p.options...)...)
		if err != nil {
			return nil, fmt.Errorf("make a client to produce with: %w", err)
		}
		p.clients, p.lanes = append(p.clients, client), append(p.lanes, 0)
	}
	i := slices.Index(p.lanes, slices.Min(p.lanes))
	p.lanes[i]++
	return p.clients[i], nil
}

// seeds returns the addresses for a new client: those of the cluster's brokers, then the configured ones, which may
// have gone since the link was opened.
func (k *Kafka) seeds(ctx context.Context) ([]string, error) {
	resp, err := k.cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the addresses of the brokers: %w", err)
	}
	configured, _ := k.main.OptValue(kgo.SeedBrokers).([]string)
	return append(watchdog.Addresses(resp), configured...), nil
}

// giveBack ends a lane's use of a client.
func (p *pool) giveBack(client *kgo.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lanes[slices.Index(p.clients, client)]--
}

// close closes all clients, when the lanes have ended.
func (p *pool) close() {
	for _, client := range p.clients {
		client.Close()
	}
}
