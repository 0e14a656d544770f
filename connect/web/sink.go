// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/internal/httpclient"
)

// A Sink sends the values of records to a URL, at least once. Each request has an Idempotency-Key that names the topic,
// the partition and the offsets of its records.
type Sink struct {
	URL         string   `connect:"url,required" alias:"http.api.url" doc:"Where records go. Its path and query may have ${topic} and ${key}."`
	Method      string   `connect:"request.method" default:"POST" oneof:"POST,PUT,PATCH" doc:"The method of requests."`
	BatchSize   int      `connect:"batch.max.size" default:"1" doc:"The maximum number of records in a request. With 1, the body is the value."`
	BatchBytes  int      `connect:"batch.max.bytes" default:"1048576" doc:"The maximum size of the values in a request that has more than one."`
	BatchFormat string   `connect:"batch.format" default:"array" oneof:"array,jsonl" doc:"The body of a batch: a JSON array, or JSON lines."`
	Order       string   `connect:"order" default:"partition" oneof:"partition,key" doc:"Which records are sent one after the other."`
	Parallel    int      `connect:"max.in.flight.requests" default:"8" doc:"The maximum number of concurrent requests per task."`
	Nulls       string   `connect:"behavior.on.null.values" default:"ignore" oneof:"ignore,delete,fail" doc:"Whether a null value is skipped, sent as DELETE, or rejected."`
	RejectCodes []string `connect:"reject.status.codes" default:"400,409,413,414,422" doc:"The status codes with which the server rejects a record's data."`
	Client
}

// Check validates the options.
func (s Sink) Check() error {
	// Substitute %2F, which is invalid in a host name, so that a placeholder in the host is rejected.
	plain := strings.NewReplacer("${topic}", "%2F", "${key}", "%2F").Replace(s.URL)
	u, err := httpclient.ParseURL(plain)
	switch {
	case err != nil:
		return fmt.Errorf("url: %w; ${topic} and ${key} may appear in its path and query", err)
	case strings.Contains(plain, "${"):
		return errors.New("url: its only placeholders are ${topic} and ${key}")
	case u.Fragment != "":
		return errors.New("url: what follows # is never sent: write %23")
	case s.Nulls == "delete" && !strings.Contains(s.URL, "${key}"):
		return errors.New("behavior.on.null.values: delete needs ${key} in the url")
	case s.BatchSize < 1 || s.BatchBytes < 1:
		return errors.New("batch.max.size and batch.max.bytes: want numbers above 0")
	case s.Parallel < 1 || s.Parallel > 1024:
		return errors.New("max.in.flight.requests: want 1 to 1024")
	}
	for _, text := range s.RejectCodes {
		if code, _ := strconv.Atoi(text); code/100 != 4 || httpclient.Busy(code) {
			return fmt.Errorf("reject.status.codes: %q is not a status from 400 to 499, or is one that is retried", text)
		}
	}
	return s.Client.Check()
}

// Open implements [connect.SinkConnector].
func (s Sink) Open(_ context.Context, task *connect.Task) (connect.Writer, error) {
	client, err := httpclient.Open(s.Client, s.Parallel, task.Log)
	if err != nil {
		return nil, err
	}
	return &writer{sink: s, task: task, client: client}, nil
}

// A writer buffers nothing: Write returns when the server has accepted all records.
type writer struct {
	sink   Sink
	task   *connect.Task
	client *httpclient.Client
}

// A rejection reports a bad record from a sending goroutine to the task's goroutine. The sender then waits for the
// verdict on whether the record may be skipped, so that it sends no later record if the task has to stop instead.
type rejection struct {
	record  *connect.Record
	cause   error
	verdict chan error
}

func (w *writer) Write(ctx context.Context, records []connect.Record) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	queues, rejections := w.queues(records), make(chan rejection)
	s := sender{w, func(r *connect.Record, cause error) error {
		verdict := make(chan error)
		rejections <- rejection{r, cause, verdict}
		return <-verdict
	}}
	var senders, closer sync.WaitGroup
	for range min(w.sink.Parallel, len(queues)) {
		senders.Go(func() {
			for queue := range queues {
				if err := s.sendQueue(ctx, queue); err != nil {
					fail(err)
					return
				}
			}
		})
	}
	closer.Go(func() {
		senders.Wait()
		close(rejections)
	})
	defer closer.Wait()
	for r := range rejections {
		r.verdict <- w.task.Reject(*r.record, r.cause)
	}
	return context.Cause(ctx)
}

// queues divides records into queues that may be sent concurrently. Each queue holds records of one partition, in
// order.
func (w *writer) queues(records []connect.Record) <-chan []*connect.Record {
	type name struct {
		partition connect.Partition
		share     uint64
	}
	byName := map[name][]*connect.Record{}
	for i := range records {
		r := &records[i]
		if r.Value == nil && w.sink.Nulls == "ignore" {
			continue
		}
		n := name{partition: r.Origin()}
		if w.sink.Order == "key" {
			if n.share = uint64(r.Offset); r.Key != nil {
				n.share = xxhash.Sum64(r.Key)
			}
			n.share %= uint64(w.sink.Parallel)
		}
		byName[n] = append(byName[n], r)
	}
	queues := make(chan []*connect.Record, len(byName))
	for _, queue := range byName {
		queues <- queue
	}
	close(queues)
	return queues
}

func (w *writer) Flush(context.Context) error { return nil }

func (w *writer) Close() error {
	w.client.Close()
	return nil
}
