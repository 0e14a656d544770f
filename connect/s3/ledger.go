// SPDX-License-Identifier: Apache-2.0

package s3

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strconv"
	"strings"

	"github.com/minio/minio-go/v7"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/s3/internal/columnar"
)

// stateFolder is below the prefix. Spark, Trino, Athena and pyarrow skip names that begin with an underscore.
const stateFolder = "_millrace"

// A ledger is the object that says how far one partition is written. A commit has three steps:
//
//	stage     the objects are written below stateFolder, under names that only this epoch uses
//	commit    the ledger gets the next offset and the objects' final names, if nobody else has written it meanwhile
//	publish   the server copies each object to its final name, and the staged one is deleted
//
// A task that gains the partition raises the epoch, which makes the next commit of the task before it fail. Then it
// publishes what that task has committed, and deletes what it has only staged. So readers see only committed objects, and
// nothing depends on a record being written the same way twice.
type ledger struct {
	state
	w       *writer
	id      connect.Partition
	topicID string
	etag    string // "" while there is none
}

// A state is the content of a ledger.
type state struct {
	Connector string `json:"connector"`
	TopicID   string `json:"topic.id,omitempty"`
	Epoch     int64  `json:"epoch"`
	Next      int64  `json:"offset"` // -1: the group's counts
	// Generation rises when offsets come a second time. It is a part of names, so that no object is overwritten.
	Generation int                          `json:"generation,omitempty"`
	Committed  []move                       `json:"committed,omitempty"`
	Schemas    map[string][]columnar.Column `json:"schemas,omitempty"` // as inferred, by topic
}

// A move is a staged object with its final name.
type move struct {
	From string `json:"from"`
	To   string `json:"to"`
}

func (s *state) moveTo(offset int64) {
	if offset < s.Next {
		s.Generation++
	}
	if s.Next = offset; offset < 0 {
		s.Schemas = nil
	}
}

// newLedgers returns the ledgers of partitions, which are yet to be taken.
func (w *writer) newLedgers(ctx context.Context, partitions []connect.Partition) (ledgers []*ledger, err error) {
	topicIDs := map[string]string{}
	for _, id := range partitions {
		if _, asked := topicIDs[id.Topic]; !asked && w.task.TopicID != nil {
			if topicIDs[id.Topic], err = w.task.TopicID(ctx, id.Topic); err != nil {
				return nil, err
			}
		}
		ledgers = append(ledgers, &ledger{w: w, id: id, topicID: topicIDs[id.Topic]})
	}
	return ledgers, nil
}

func (l *ledger) name() string {
	return fmt.Sprintf("%s%s/%s+%d", l.w.bucket.prefix, stateFolder, l.id.Topic, l.id.Number)
}

func (l *ledger) key() string     { return l.name() + ".json" }
func (l *ledger) staging() string { return l.name() + ".staged/" }

// take makes this task the partition's writer, and lets change alter the state in the same step.
func (l *ledger) take(ctx context.Context, change func(*state)) error {
	if err := l.load(ctx); err != nil {
		return err
	}
	if l.Connector != l.w.task.Connector {
		return fmt.Errorf("the connector %q writes the topic %s to %s: choose another prefix, or that name to go on where it is",
			l.Connector, l.id.Topic, l.w.bucket.url(l.w.bucket.prefix))
	}
	if l.topicID != "" {
		if l.TopicID != "" && l.TopicID != l.topicID {
			l.moveTo(-1)
		}
		l.TopicID = l.topicID
	}
	change(&l.state)
	l.Epoch++
	if err := l.save(ctx); err != nil {
		return err
	}
	l.w.probe.Do(func() { l.probe(ctx) })
	if err := l.publish(ctx); err != nil {
		return err
	}
	return l.sweep(ctx)
}

func (l *ledger) load(ctx context.Context) error {
	b := l.w.bucket
	body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, l.key(), minio.GetObjectOptions{})
	if hasCode(err, "NoSuchKey") {
		l.state = state{Connector: l.w.task.Connector, Next: -1}
		return nil
	} else if err != nil {
		return b.failure("read", l.key(), err)
	}
	defer body.Close()
	l.etag = info.ETag
	return b.failure("read", l.key(), json.NewDecoder(io.LimitReader(body, 64<<20)).Decode(&l.state))
}

func (l *ledger) save(ctx context.Context) error {
	etag, err := l.put(ctx, l.etag)
	switch {
	case hasCode(err, "PreconditionFailed", "ConditionalRequestConflict", "NoSuchKey"):
		return fmt.Errorf("another task has taken over partition %d of %s: %w", l.id.Number, l.id.Topic, err)
	case hasCode(err, "NotImplemented"):
		return fmt.Errorf("the server has no conditional writes, see the option unfenced: %w", err)
	}
	l.etag = etag
	return err
}

// put writes the ledger if it has an ETag, or for "" if it does not exist.
func (l *ledger) put(ctx context.Context, etag string) (string, error) {
	o := minio.PutObjectOptions{ContentType: "application/json"}
	switch {
	case l.w.Unfenced:
	case etag == "":
		o.SetMatchETagExcept("*")
	default:
		o.SetMatchETag(etag)
	}
	content, _ := json.Marshal(l.state) // numbers and strings always encode
	return l.w.bucket.put(ctx, l.key(), content, o)
}

// probe warns of a server that ignores conditions. It writes what the ledger has already.
func (l *ledger) probe(ctx context.Context) {
	if l.w.Unfenced {
		return
	}
	if etag, err := l.put(ctx, strings.Repeat("0", 32)); err == nil {
		l.etag = etag
		l.w.task.Log.Warn("the server ignores If-Match: a task that has lost a partition may write records twice", "bucket", l.w.bucket.name)
	}
}

func (l *ledger) stage(ctx context.Context, first int64, content []byte, contentType string) (move, error) {
	m := move{From: fmt.Sprintf("%s%d+%d", l.staging(), l.Epoch, first)}
	_, err := l.w.bucket.put(ctx, m.From, content, minio.PutObjectOptions{ContentType: contentType})
	return m, err
}

// noteSchema keeps an inferred schema, so that a task which starts with whole numbers does not make a column whole again.
func (l *ledger) noteSchema(o *object) {
	if o.schema == nil || o.schema.Declared() {
		return
	}
	if l.Schemas == nil || len(l.Schemas) >= mostObjects {
		l.Schemas = map[string][]columnar.Column{}
	}
	l.Schemas[o.topic] = o.schema.Columns()
}

func (l *ledger) commit(ctx context.Context, next int64, staged []move) error {
	l.Next, l.Committed = next, staged
	if err := l.save(ctx); err != nil {
		return err
	}
	return l.publish(ctx)
}

// publish can be repeated, also by two tasks at once: a staged object is missing only after it was copied.
func (l *ledger) publish(ctx context.Context) error {
	b := l.w.bucket
	for _, m := range l.Committed {
		_, err := b.client.CopyObject(ctx, minio.CopyDestOptions{Bucket: b.name, Object: m.To}, minio.CopySrcOptions{Bucket: b.name, Object: m.From})
		if err != nil {
			if _, gone := b.client.StatObject(ctx, b.name, m.From, minio.StatObjectOptions{}); hasCode(gone, "NoSuchKey") {
				continue // servers differ in what they answer to the copy
			}
			return b.failure("copy to", m.To, err)
		}
		if err := l.remove(ctx, m.From); err != nil {
			return err
		}
		l.w.task.Log.Debug("an object is written", "object", b.url(m.To))
	}
	return nil
}

// sweep deletes what earlier epochs have staged. A later epoch may have begun already, whose objects must stay.
func (l *ledger) sweep(ctx context.Context) error {
	return l.w.bucket.list(ctx, l.staging(), func(info minio.ObjectInfo) error {
		number, _, _ := strings.Cut(path.Base(info.Key), "+")
		if epoch, err := strconv.ParseInt(number, 10, 64); err != nil || epoch >= l.Epoch {
			return nil
		}
		return l.remove(ctx, info.Key)
	})
}

func (l *ledger) remove(ctx context.Context, key string) error {
	b := l.w.bucket
	return b.failure("delete", key, b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{}))
}
