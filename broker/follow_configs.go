// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"sync"

	"github.com/millrace/millrace/broker/internal/conf"
)

// configFollowers are the parts of the broker that keep values of its configs.
type configFollowers struct {
	mu    sync.Mutex // orders the calls, so that the last one has the newest configs
	apply []func(*conf.Defaults)
}

// followConfigs calls apply with the broker's configs at once, and after each change before that is
// acknowledged. The topics must be open. apply stores the values that it needs, and other changes wait for it.
func (b *Broker) followConfigs(apply func(*conf.Defaults)) {
	b.followers.mu.Lock()
	defer b.followers.mu.Unlock()
	b.followers.apply = append(b.followers.apply, apply)
	apply(b.topics.Defaults())
}

func (b *Broker) configsChanged() {
	b.followers.mu.Lock()
	defer b.followers.mu.Unlock()
	for _, apply := range b.followers.apply {
		apply(b.topics.Defaults())
	}
}
