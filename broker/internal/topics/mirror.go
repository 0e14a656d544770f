// SPDX-License-Identifier: Apache-2.0

package topics

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/broker/internal/refusal"
)

// ErrMirror rejects operations that would make a mirror topic differ from its source.
var ErrMirror = refusal.New(kerr.PolicyViolation, "The topic is a mirror of another cluster's, and can only be read until it is promoted.")

// ErrNotCopying says that a topic does not accept batches from a source.
var ErrNotCopying = errors.New("the topic does not copy a source")

// IsMirror reports whether the topic is a mirror of another cluster's topic and not yet promoted.
func (t *Topic) IsMirror() bool { return t.Config().Mirror != "" }

// Mirror appends batches from the topic's source on the leader: see [seglog.Log.Mirror]. The caller flushes them.
func (p *Partition) Mirror(batches []byte) (bytes int, err error) {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if err := p.writable(); err != nil {
		return 0, err
	}
	if !p.Topic.Config().Mirror.Copies() {
		return 0, ErrNotCopying
	}
	bytes, records, err := p.Log.Mirror(batches, p.Epoch, time.Now())
	if p.noteAppend(p.Log.LogEndOffset()); err != nil {
		return 0, p.r.noteFault(err)
	}
	p.Topic.Metrics.Appended(bytes, records)
	return bytes, nil
}

// AbortMirrored aborts the open transactions of a mirror partition, whose markers will never come from the source. It
// must run on the leader. It first waits for running calls of [Partition.Mirror], and ends with [Partition.Secure].
func (p *Partition) AbortMirrored(ctx context.Context) error {
	if err := p.abortMirrored(); err != nil {
		return err
	}
	return p.Secure(ctx, p.Log.LogEndOffset())
}

func (p *Partition) abortMirrored() error {
	p.writing.Lock()
	defer p.writing.Unlock()
	if err := p.writable(); err != nil || !p.Topic.IsMirror() {
		return err
	}
	err := p.Log.AbortOpen(p.Epoch, time.Now())
	p.noteAppend(p.Log.LogEndOffset())
	return p.r.noteFault(err)
}
