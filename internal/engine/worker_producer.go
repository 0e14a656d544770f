// SPDX-License-Identifier: Apache-2.0

package engine

import (
	"math"
	"strconv"
	"sync"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/taskstore"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/statestore"
)

// A workerProducer is the producer through which all tasks of a worker write results and changelogs. It is replaced
// after a failure.
type workerProducer struct {
	app    *App
	number int // the worker's index in the pool
	// mu is worker.mu, and guards the fields below. Only the worker's goroutine replaces the producer, so that goroutine
	// reads producer, txn and txnTimeout without the lock.
	mu         *sync.Mutex
	producer   kafkaio.Producer
	txn        kafkaio.TransactionalProducer // producer under exactly-once, else nil
	txnTimeout time.Duration
	replaced   chan struct{} // closed when the producer is replaced
	closed     bool          // the App is closing, so no new producer is opened
	cut        bool          // set by cutOff
}

// open opens a new producer.
func (p *workerProducer) open() {
	p.txn, p.replaced = nil, make(chan struct{})
	if p.app.cfg.Guarantee == ExactlyOnce {
		p.txn = p.app.cluster.TransactionalProducer(p.app.txns.prefix + strconv.Itoa(p.number))
		p.producer, p.txnTimeout = p.txn, time.Duration(p.app.txns.timeout.Load())
		p.txn.Lengthen(p.txnTimeout)
		return
	}
	p.producer = p.app.cluster.Producer()
}

// replace replaces a producer that may have failed. It reports false if the App is closing.
func (p *workerProducer) replace() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.producer.Close()
	replaced := p.replaced
	p.open()
	close(replaced)
	return true
}

func (p *workerProducer) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.producer.Close()
}

// cutOff closes the producer, to discard the unsent records of tasks that end without a commit. The worker ignores the
// resulting failures until worker.renew has opened a new producer.
func (p *workerProducer) cutOff() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = true
	p.producer.Close()
}

func (p *workerProducer) isCut() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cut
}

func (p *workerProducer) isOpen() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.cut && !p.closed
}

// awaitAcks waits until all records appended so far are acknowledged.
func (p *workerProducer) awaitAcks() error {
	acked := make(chan error, 1)
	p.producer.Barrier(func(err error) { acked <- err })
	tick := time.NewTicker(100 * time.Millisecond) // a closed producer may never complete the barrier while brokers are unreachable
	defer tick.Stop()
	for p.isOpen() {
		select {
		case err := <-acked:
			return err
		case <-tick.C:
		}
	}
	return kafkaio.ErrClosed
}

// appendChanges appends a store's changes to its changelog. The last record carries lastHeaders, unless they would make
// it too large for the topic.
func (p *workerProducer) appendChanges(st *taskstore.Store, layer *statestore.WriteBuffer, lastHeaders []plan.Header) error {
	d, left := st.Changelog, layer.Len()
	if producer, ok := p.producer.(kafkaio.BurstProducer); ok && left >= burstRecords {
		producer.BeginBurst()
		defer producer.EndBurst()
	}
	send := d.InBursts(math.MaxInt, func(key, value []byte, timestamp int64, headers []plan.Header) error {
		d.Following = left
		return p.producer.Append(d, key, value, timestamp, headers)
	})
	return layer.Each(func(ch statestore.Change) error {
		var headers []plan.Header
		if left--; left == 0 && kafkaio.RecordBytes(ch.Key, ch.Value, lastHeaders) <= p.app.maxRecord(d.Topic) {
			headers = lastHeaders
		}
		if left == 0 && st.Header.ChangelogID == [16]byte{} {
			st.SentSum = topicidentity.Of(0, ch.Timestamp, ch.Key, ch.Value, headers).Sum
		}
		return send(ch.Key, ch.Value, ch.Timestamp, headers)
	})
}
