// SPDX-License-Identifier: Apache-2.0

package registry_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
	"github.com/millrace/millrace/registry"
)

func TestRegistriesShareATopic(t *testing.T) {
	t.Run("bundled", func(t *testing.T) {
		cfg, _ := inMemory(t)
		share(t, cfg)
	})
	t.Run("kafka", func(t *testing.T) {
		testkit.OnlyLong(t)
		share(t, registry.Config{Brokers: []string{kafkatest.Shared(t).Addr}, Topic: "shared-schemas", Logger: quiet})
	})
}

// share lets three registries write to one subject at once, after a fourth was killed in a transaction.
func share(t *testing.T, cfg registry.Config) {
	const each = 15
	all := []*registry.Registry{open(t, cfg), open(t, cfg), open(t, cfg)}
	killed := client(t, cfg, kgo.TransactionalID("millrace-registry-"+cfg.Topic))
	must(0, killed.BeginTransaction())
	produce(t, killed, []byte(`{"keytype":"MODE","magic":0}`), []byte(`{"mode":"READONLY"}`))

	var writers sync.WaitGroup
	checks := make(chan string, each*len(all))
	for i, r := range all {
		writers.Go(func() {
			for n := range each {
				schema := member(fmt.Sprintf(`{"type":"int","n":"%d.%d"}`, i, n))
				_, answer := ask(r, "POST /subjects/s/versions {"+schema+"}")
				id := answer.(map[string]any)["id"]
				if id == nil {
					t.Errorf("registry %d: %v", i, answer)
					return
				}
				check := fmt.Sprintf(`GET /schemas/ids/%v => {%s,"version":%[1]v}`, id, schema)
				expect(t, all[(i+1)%len(all)], check)
				checks <- check
			}
		})
	}
	writers.Wait()
	close(checks)
	later := open(t, compacted(t, cfg))
	for check := range checks {
		expect(t, later, check)
	}
}

// A hookedConn calls a hook in place of sending each request.
type hookedConn struct {
	net.Conn
	hook func(key kmsg.Key, send func()) error
}

func (c hookedConn) Write(p []byte) (n int, err error) {
	if failed := c.hook(kmsg.Key(binary.BigEndian.Uint16(p[4:])), func() { n, err = c.Conn.Write(p) }); failed != nil {
		return n, failed
	}
	return n, err
}

// interrupted returns a config with which fault handles the first request that has a key.
func interrupted(cfg registry.Config, b *broker.Broker, at kmsg.Key, fault func(send func()) error) registry.Config {
	var done atomic.Bool
	hook := func(key kmsg.Key, send func()) error {
		if key == at && !done.Swap(true) {
			return fault(send)
		}
		send()
		return nil
	}
	cfg.ClientOptions = []kgo.Opt{kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := b.Dial(ctx, network, addr)
		return hookedConn{c, hook}, err
	})}
	return cfg
}

func TestARegistryThatPausesInAChangeDecidesAgain(t *testing.T) {
	for _, at := range []kmsg.Key{kmsg.InitProducerID, kmsg.Produce, kmsg.EndTxn} {
		synctest.Test(t, func(t *testing.T) {
			cfg, b := inMemory(t)
			other := open(t, cfg)
			paused := open(t, interrupted(cfg, b, at, func(send func()) error {
				expect(t, other, `POST /subjects/s/versions {$a} => {"id":1}`)
				send()
				return nil
			}))
			expect(t, paused, `POST /subjects/s/versions {$ab} => !40901`)
			expect(t, open(t, compacted(t, cfg)), `GET /schemas => [{$a}]`)
		})
	}
}

func TestAWriterWithoutTransactionsIsNotOverwritten(t *testing.T) {
	cfg, b := inMemory(t)
	r := open(t, interrupted(cfg, b, kmsg.Produce, func(send func()) error {
		produce(t, client(t, cfg), []byte(`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`), []byte(schemas.Replace(`{"id":1,$a}`)))
		send()
		return nil
	}))
	expect(t, r, `POST /subjects/s/versions {$ab?} => {"id":2,"version":2}`)
}

func TestACommitWhoseAnswerIsLostCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, b := inMemory(t)
		other := open(t, cfg)
		ask(other, `POST /subjects/s/versions {$a}`)
		ask(other, `POST /subjects/s/versions {$ab?}`)
		r := open(t, interrupted(cfg, b, kmsg.EndTxn, func(send func()) error {
			send()
			synctest.Wait()
			expect(t, other, `POST /subjects/t/versions {$a} => {}`)
			return io.EOF
		}))
		expect(t, r, `DELETE /subjects/s/versions/latest => 2`)
		expect(t, other, `GET /subjects/s/versions => [1]`)
	})
}

func TestWithoutBrokersKnownSchemasAreServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, b := inMemory(t)
		r := open(t, cfg)
		ask(r, `POST /subjects/s/versions {$a}`)
		b.Close()
		expect(t, r, `GET /schemas/ids/1 => {$a}`)
		expect(t, r, `POST /subjects/s/versions {$a} => {"id":1}`)
		expect(t, r, `GET /schemas/ids/2 => !50001 _schemas`)
		expect(t, r, `POST /subjects/s/versions {$ab?} => !50002`)
		if err := r.Health(); err != nil {
			t.Errorf("Health = %v, want nil", err)
		}
	})
}

func TestATopicThatWasCreatedAnewTakesNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, _ := inMemory(t)
		r := open(t, cfg)
		ask(r, `POST /subjects/s/versions {$a}`)
		must(kadm.NewClient(client(t, cfg)).DeleteTopic(t.Context(), cfg.Topic))
		ask(open(t, cfg), `POST /subjects/s/versions {$int}`)
		expect(t, r, `POST /subjects/s/versions {$ab?} => !50001 recreated`)
		expect(t, r, `GET /schemas => [{$a}]`)
		if r.Health() == nil {
			t.Error("Health = nil, want an error")
		}
	})
}
