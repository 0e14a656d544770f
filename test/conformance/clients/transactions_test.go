// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A transactor is a producer with a transactional id, which writes to partition 0 of one topic.
type transactor interface {
	begin() error
	send(values ...string) error
	offset(group string, at int64) error // commits it for the topic; errLacks if the library can't
	end(commit bool) error
	close()
}

// A transacting is what the scenario "transactions" needs of a library.
type transacting struct {
	open      func() (transactor, error)                    // each takes the id from the one before
	read      func(committed bool, n int) ([]string, error) // from the start
	end       func() (int64, error)
	committed func(group string) (int64, error)
}

// transact commits, aborts, commits offsets, and has a second producer take over.
func (o *outcomes) transact(scenario, name string, lib transacting) error {
	first, err := lib.open()
	if err != nil {
		return err
	}
	defer first.close()
	for _, t := range []struct {
		values []string
		commit bool
		offset int64
	}{{[]string{"a1", "a2"}, true, 0}, {[]string{"b1"}, false, 7}, {[]string{"c1"}, true, 3}} {
		err := errors.Join(first.begin(), first.send(t.values...))
		if t.offset > 0 && err == nil {
			if err = first.offset(name, t.offset); errors.Is(err, errLacks) {
				err = nil
			}
		}
		if err := errors.Join(err, first.end(t.commit)); err != nil {
			return fmt.Errorf("transaction of %v: %w", t.values, err)
		}
	}
	second, err := lib.open()
	if err != nil {
		return err
	}
	defer second.close()
	if err := errors.Join(second.begin(), second.send("d1"), second.end(true)); err != nil {
		return fmt.Errorf("transaction of the second producer: %w", err)
	}
	err = first.begin()
	if err == nil {
		err = errors.Join(first.send("e1"), first.end(true))
	}
	o.got(scenario, "the first producer is fenced", err != nil)
	for step, committed := range map[string]bool{"committed": true, "all": false} {
		values, err := lib.read(committed, map[bool]int{true: 4, false: 5}[committed])
		if err != nil {
			return err
		}
		o.got(scenario, step, values)
	}
	end, err := lib.end()
	if err != nil {
		return err
	}
	o.got(scenario, "end", end)
	if lib.committed == nil {
		return nil
	}
	at, err := lib.committed(name)
	o.got(scenario, "offset committed", at)
	return err
}

// franzTransactor is that of franz-go, which commits offsets in transactions only for a consumer of its own.
type franzTransactor struct {
	ctx context.Context //nolint:containedctx // one run
	cl  *kgo.Client
}

func (x *franzTransactor) begin() error { return x.cl.BeginTransaction() }

func (x *franzTransactor) send(values ...string) error {
	var all []*kgo.Record
	for _, v := range values {
		all = append(all, &kgo.Record{Value: []byte(v)})
	}
	return x.cl.ProduceSync(x.ctx, all...).FirstErr()
}

func (x *franzTransactor) offset(string, int64) error { return errLacks }

func (x *franzTransactor) end(commit bool) error {
	return x.cl.EndTransaction(x.ctx, kgo.TransactionEndTry(commit))
}

func (x *franzTransactor) close() { x.cl.Close() }

func (f *franz) transactions(scenario string) error {
	name, err := f.create(scenario, 1)
	if err != nil {
		return err
	}
	return f.out.transact(scenario, name, transacting{
		open: func() (transactor, error) {
			cl, err := f.client(kgo.TransactionalID(name), kgo.DefaultProduceTopic(name))
			return &franzTransactor{f.ctx, cl}, err
		},
		read: func(committed bool, n int) ([]string, error) {
			level := kgo.ReadUncommitted()
			if committed {
				level = kgo.ReadCommitted()
			}
			read, err := f.consume(n, kgo.ConsumeTopics(name), kgo.FetchIsolationLevel(level))
			var values []string
			for _, r := range read {
				values = append(values, string(r.Value))
			}
			return values, err
		},
		end: func() (int64, error) { return f.endOf(name) },
	})
}

func (f *franz) endOf(name string) (int64, error) {
	ends, err := f.admin.ListEndOffsets(f.ctx, name)
	if err != nil {
		return 0, err
	}
	o, _ := ends.Lookup(name, 0)
	return o.Offset, o.Err
}

type saramaTransactor struct {
	p     sarama.SyncProducer
	topic string
}

func (x *saramaTransactor) begin() error { return x.p.BeginTxn() }

func (x *saramaTransactor) send(values ...string) error {
	for _, v := range values {
		if _, _, err := x.p.SendMessage(&sarama.ProducerMessage{Topic: x.topic, Value: sarama.StringEncoder(v)}); err != nil {
			return err
		}
	}
	return nil
}

func (x *saramaTransactor) offset(group string, at int64) error {
	return x.p.AddOffsetsToTxn(map[string][]*sarama.PartitionOffsetMetadata{x.topic: {{Offset: at, LeaderEpoch: -1}}}, group)
}

func (x *saramaTransactor) end(commit bool) error {
	if commit {
		return x.p.CommitTxn()
	}
	return x.p.AbortTxn()
}

func (x *saramaTransactor) close() { _ = x.p.Close() }

func (s *shared) saramaTransactions(scenario string) error {
	name, err := s.create(scenario, 1)
	if err != nil {
		return err
	}
	l := s.lib.(*saramaLib)
	return s.out.transact(scenario, name, transacting{
		open: func() (transactor, error) {
			cfg := l.config0()
			cfg.Producer.Transaction.ID, cfg.Producer.Idempotent, cfg.Net.MaxOpenRequests = name, true, 1
			p, err := sarama.NewSyncProducer([]string{l.addr}, cfg)
			return &saramaTransactor{p, name}, err
		},
		read: func(committed bool, n int) ([]string, error) {
			l.committedOnly = committed
			defer func() { l.committedOnly = false }()
			read, err := l.read(name, 0, 0, n, 0)
			var values []string
			for _, r := range read {
				values = append(values, *r.Value)
			}
			return values, err
		},
		end: func() (int64, error) { return l.offset(name, -1) },
		committed: func(group string) (int64, error) {
			at, _, err := l.committed(group, name, 0)
			return at, err
		},
	})
}

// transactions: kcat commits what it reads up to the end of its input. It reads what is committed only, unless told
// otherwise.
func (k *kcat) transactions(scenario string) error {
	name, err := k.create(scenario, 1)
	if err != nil {
		return err
	}
	for _, in := range []string{"a1\na2\n", "c1\n"} {
		if _, err := k.run(in, "-P", "-t", name, "-X", "transactional.id="+name); err != nil {
			return err
		}
	}
	for step, level := range map[string]string{"committed, by kcat": "read_committed", "all, by kcat": "read_uncommitted"} {
		read, err := k.run("", "-C", "-t", name, "-o", "beginning", "-e", "-q", "-X", "isolation.level="+level)
		if err != nil {
			return err
		}
		k.out.got(scenario, step, strings.Fields(read))
	}
	end, err := k.endOf(name)
	k.out.got(scenario, "end, by kcat", end)
	return err
}

// transactions: the perf producer sends in transactions, and the tool for transactions tells of them.
func (k *kafkaTools) transactions() {
	k.create("tools-transactions", 1)
	k.run("producer-perf", "", "--topic", "tools-transactions", "--num-records", "500", "--record-size", "100", "--throughput", "-1",
		"--transactional-id", "tools-tx", "--transaction-duration-ms", "20")
	read := k.run("console-consumer", "", "--topic", "tools-transactions", "--from-beginning", "--max-messages", "500",
		"--timeout-ms", "30000", "--command-property", "isolation.level=read_committed")
	k.out.got("transactions", "read by the console consumer", len(strings.Fields(read)))
	described := fields(k.run("transactions", "", "describe", "--transactional-id", "tools-tx"))
	if len(described) < 2 {
		k.out.failed("transactions", "the tool does not describe them")
		return
	}
	k.out.got("transactions", "time-out", described[1][5])
	k.out.got("transactions", "hanging", len(fields(k.run("transactions", "", "find-hanging", "--topic", "tools-transactions"))))
}
