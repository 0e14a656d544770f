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

// maxPooled limits the clients of a pool, and so the producing connections to each broker.
const maxPooled = 8

// A pool lends franz-go clients to producers. Producers that share a client wait for each other, because a client has
// one producing connection per broker, and a broker handles one request of a connection at a time. So the pool has
// several clients. They are used only for producing, because a blocked write delays all of a client's requests to that
// broker, including fetches.
type pool struct {
	options []kgo.Opt // in addition to the common options

	mu      sync.Mutex
	clients []*kgo.Client
	users   []int // the number of producers that use each client
}

// borrow returns an unused client or, if the pool is full, the least used one.
func (p *pool) borrow(ctx context.Context, k *Kafka) (*kgo.Client, error) {
	seeds, err := k.seeds(ctx)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Contains(p.users, 0) && len(p.clients) < maxPooled {
		client, err := k.clientAfter(k.ctx, k.produceOptions(), append([]kgo.Opt{kgo.SeedBrokers(seeds...)}, p.options...)...)
		if err != nil {
			return nil, fmt.Errorf("make a client to produce with: %w", err)
		}
		p.clients, p.users = append(p.clients, client), append(p.users, 0)
	}
	i := slices.Index(p.users, slices.Min(p.users))
	p.users[i]++
	return p.clients[i], nil
}

// seeds returns the seed addresses for a new client. The cluster's current brokers come first, because the configured
// ones may have left the cluster since Open.
func (k *Kafka) seeds(ctx context.Context) ([]string, error) {
	resp, err := k.cluster(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask for the addresses of the brokers: %w", err)
	}
	configured, _ := k.main.OptValue(kgo.SeedBrokers).([]string)
	return append(watchdog.Addresses(resp), configured...), nil
}

// giveBack ends a producer's use of a client.
func (p *pool) giveBack(client *kgo.Client) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.users[slices.Index(p.clients, client)]--
}

// close closes all clients. The producers must have ended.
func (p *pool) close() {
	for _, client := range p.clients {
		client.Close()
	}
}
