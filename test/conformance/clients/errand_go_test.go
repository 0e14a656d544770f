// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"cmp"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkasasl "github.com/segmentio/kafka-go/sasl"
	kafkaplain "github.com/segmentio/kafka-go/sasl/plain"
	kafkascram "github.com/segmentio/kafka-go/sasl/scram"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/xdg-go/scram"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

func inProcess(run runner) func(*testing.T) runner {
	return func(*testing.T) runner { return run }
}

func franzClient(e errand) (*kgo.Client, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(e.Addr), kgo.ClientID(e.ClientID), kgo.DialTLSConfig(e.tls), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if e.Mechanism != "" {
		mechanism, err := clientconfig.SASL{Mechanism: e.Mechanism, User: e.User, Password: e.Password}.Complete().Client()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}
	switch {
	case e.Group != "":
		opts = append(opts, kgo.ConsumerGroup(e.Group), kgo.ConsumeTopics(e.Topic))
	case e.Transaction != "":
		opts = append(opts, kgo.TransactionalID(e.Transaction))
	case e.PauseMs > 0:
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	}
	return kgo.NewClient(opts...)
}

func franzErrand(ctx context.Context, e errand) error {
	cl, err := franzClient(e)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := cl.Ping(ctx); err != nil {
		return err
	}
	send := func(v []byte) error { return cl.ProduceSync(ctx, &kgo.Record{Topic: e.Topic, Value: v}).FirstErr() }
	switch {
	case e.Group != "":
		for range e.Count {
			if err := cl.PollRecords(ctx, 1).Err(); err != nil {
				return err
			}
		}
		return cl.CommitUncommittedOffsets(ctx)
	case e.Transaction != "":
		return cmp.Or(cl.BeginTransaction(), e.write(send), cl.EndTransaction(ctx, kgo.TryCommit))
	}
	return e.write(send)
}

func saramaErrand(ctx context.Context, e errand) error {
	cfg := new(saramaLib).config0()
	cfg.ClientID, cfg.Net.TLS.Enable, cfg.Net.TLS.Config = e.ClientID, e.tls != nil, e.tls
	cfg.Metadata.Retry.Max, cfg.Consumer.Group.Rebalance.Retry.Max, cfg.Producer.Transaction.Retry.Max = 0, 0, 5 // it retries refusals
	s := &cfg.Net.SASL
	s.Enable, s.Mechanism, s.User, s.Password = e.Mechanism != "", sarama.SASLMechanism(e.Mechanism), e.User, e.Password
	s.TokenProvider = saramaToken(e.Password)
	s.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &saramaSCRAM{mechanism: e.Mechanism} }
	switch {
	case e.Group != "":
		return saramaRead(ctx, e, cfg)
	case e.Transaction != "":
		cfg.Producer.Transaction.ID, cfg.Producer.Idempotent, cfg.Net.MaxOpenRequests = e.Transaction, true, 1
	case e.PauseMs > 0:
		cfg.Producer.Retry.Max = 0
	}
	p, err := sarama.NewSyncProducer([]string{e.Addr}, cfg)
	if err != nil {
		return err
	}
	defer p.Close()
	send := func(v []byte) error {
		_, _, err := p.SendMessage(&sarama.ProducerMessage{Topic: e.Topic, Value: sarama.ByteEncoder(v)})
		return err
	}
	if e.Transaction != "" {
		return cmp.Or(p.BeginTxn(), e.write(send), p.CommitTxn())
	}
	return e.write(send)
}

func saramaRead(ctx context.Context, e errand, cfg *sarama.Config) error {
	cfg.Consumer.Return.Errors = true
	cfg.Consumer.Group.Session.Timeout = time.Minute // heartbeats wait behind throttled fetches
	group, err := sarama.NewConsumerGroup([]string{e.Addr}, e.Group, cfg)
	if err != nil {
		return err
	}
	defer group.Close()
	r := &saramaReader{left: e.Count, errs: group.Errors()}
	err = group.Consume(ctx, []string{e.Topic}, r)
	return cmp.Or(err, r.err)
}

// saramaReader reads one partition until it has its records or an error.
type saramaReader struct {
	left int
	errs <-chan error
	err  error
}

func (*saramaReader) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaReader) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (r *saramaReader) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for ; r.left > 0 && r.err == nil; r.left-- {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				r.err = errors.New("the claim has ended")
				break
			}
			s.MarkMessage(m, "")
		case r.err = <-r.errs:
		}
	}
	s.Commit()
	return nil
}

type saramaToken string

func (t saramaToken) Token() (*sarama.AccessToken, error) {
	return &sarama.AccessToken{Token: string(t)}, nil
}

// saramaSCRAM is the part of SCRAM that sarama leaves to its users.
type saramaSCRAM struct {
	*scram.ClientConversation
	mechanism string
}

func (s *saramaSCRAM) Begin(user, password, authzID string) error {
	hash := scram.SHA256
	if s.mechanism == "SCRAM-SHA-512" {
		hash = scram.SHA512
	}
	client, err := hash.NewClient(user, password, authzID)
	if err == nil {
		s.ClientConversation = client.NewConversation()
	}
	return err
}

func kafkaGoErrand(ctx context.Context, e errand) (err error) {
	var mechanism kafkasasl.Mechanism
	switch e.Mechanism {
	case "PLAIN":
		mechanism = kafkaplain.Mechanism{Username: e.User, Password: e.Password}
	case "SCRAM-SHA-256":
		mechanism, err = kafkascram.Mechanism(kafkascram.SHA256, e.User, e.Password)
	case "SCRAM-SHA-512":
		mechanism, err = kafkascram.Mechanism(kafkascram.SHA512, e.User, e.Password)
	}
	if err != nil {
		return err
	}
	if e.Group != "" {
		return kafkaGoRead(ctx, e, &kafka.Dialer{ClientID: e.ClientID, TLS: e.tls, SASLMechanism: mechanism})
	}
	transport := &kafka.Transport{ClientID: e.ClientID, TLS: e.tls, SASL: mechanism, DialTimeout: time.Minute}
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{Addr: kafka.TCP(e.Addr), Topic: e.Topic, Transport: transport, BatchSize: 1, RequiredAcks: kafka.RequireAll}
	defer w.Close()
	if e.PauseMs > 0 {
		w.MaxAttempts = 1
	}
	return e.write(func(v []byte) error { return w.WriteMessages(ctx, kafka.Message{Value: v}) })
}

func kafkaGoRead(ctx context.Context, e errand, dialer *kafka.Dialer) error {
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: []string{e.Addr}, Dialer: dialer, GroupID: e.Group, Topic: e.Topic, MaxAttempts: 1, MaxWait: time.Second,
	})
	defer r.Close()
	for range e.Count {
		if _, err := r.ReadMessage(ctx); err != nil {
			return err
		}
	}
	return nil
}
