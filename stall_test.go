// SPDX-License-Identifier: Apache-2.0

package millrace

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/internal/testkit/brokertest"
	"github.com/millrace/millrace/kstream"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

type sharedLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *sharedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *sharedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

func TestAnApplicationThatCommitsNothingSaysWhy(t *testing.T) {
	for cause, hold := range map[string]func(c *brokertest.Cluster, mended <-chan struct{}){
		"an operator does not return": func(_ *brokertest.Cluster, mended <-chan struct{}) { <-mended },
		"its commit waits for the brokers": func(c *brokertest.Cluster, mended <-chan struct{}) {
			end := c.Inject(brokertest.Frozen, 2) // it has the only replica of the output
			go func() {
				<-mended
				end()
			}()
		},
	} {
		t.Run(cause, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, mended := brokertest.NewFaultyCluster(t), make(chan struct{})
				mend, once := sync.OnceFunc(func() { close(mended) }), sync.OnceFunc(func() { hold(c, mended) })
				createOn(t, c, "in", 1)
				createOn(t, c, "out", 2)
				topology := processor.NewTopology("copy")
				kstream.From(topology, topic.Of[string, string]("in")).
					Peek(func(processor.Record[string, string]) { once() }).To(topic.Of[string, string]("out"))
				var log sharedLog
				i, err := Start(t.Context(), topology, Config{
					Brokers: strings.Split(brokertest.Seeds, ","),
					Engine:  processor.Config{Dial: c.Dial, Logger: slog.New(slog.NewTextHandler(&log, nil))},
				})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = i.Close(t.Context()) }()
				defer mend()
				pages, err := console.New(i.App)
				if err != nil {
					t.Fatal(err)
				}
				defer pages.Close()
				client, err := i.NewClient()
				if err != nil {
					t.Fatal(err)
				}
				defer client.Close()

				<-time.After(time.Minute)
				if err := i.isReady(); err != nil || strings.Contains(log.String(), "stalled") {
					t.Fatalf("without input: readiness %v, log:\n%s", err, &log)
				}
				client.Produce(t.Context(), &kgo.Record{Topic: "in", Key: []byte("k"), Value: []byte("v")}, nil)
				brokertest.Await(t, "the program is not ready", func() bool { return i.isReady() != nil })
				synctest.Wait()
				status := httptest.NewRecorder()
				pages.ServeHTTP(status, httptest.NewRequest(http.MethodGet, "http://localhost/api/app", http.NoBody))
				for where, text := range map[string]string{"readiness": fmt.Sprint(i.isReady()), "log": log.String(), "status": status.Body.String()} {
					if !strings.Contains(text, cause) {
						t.Errorf("the %s lacks the cause: %s", where, text)
					}
				}
				if err := i.healthy(); err != nil {
					t.Errorf("healthy() = %v", err)
				}
				mend()
				brokertest.Await(t, "the program commits and is ready", func() bool { return i.App.Progress().Commits > 0 && i.isReady() == nil })
			})
		})
	}
}

// createOn creates a topic with one replica, on a broker.
func createOn(t *testing.T, c *brokertest.Cluster, name string, broker int32) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers("b1:9092"), kgo.Dialer(c.Dial))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{broker}}},
	}}
	if resp, err := req.RequestWith(t.Context(), client); err != nil || resp.Topics[0].ErrorCode != 0 {
		t.Fatal(resp, err)
	}
}
