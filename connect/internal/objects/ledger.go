// SPDX-License-Identifier: Apache-2.0

package objects

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/millrace/millrace/connect"
)

// stateFolder is the directory for ledgers and staged objects, under the sink's prefix. Spark, Trino, Athena and
// pyarrow skip names that begin with an underscore.
const stateFolder = "_millrace"

// A ledger is a small object in the [Store] that records how far one partition has been written. The data objects of a
// partition are committed in three steps:
//
//	stage     write the objects under stateFolder, with names that only this epoch uses
//	commit    store the next offset and the objects' final names in the ledger, by compare-and-swap
//	publish   move each object to its final name
//
// The ledger's epoch counts the partition's owners. A task that is assigned the partition increments the epoch, which
// makes the previous owner's next commit fail. The task then publishes the objects that the previous owner committed,
// and deletes those that were only staged. Readers therefore see only committed objects, and a retry does not have to
// produce the same objects as the first attempt.
type ledger struct {
	state
	w       *writer
	id      connect.Partition
	topicID string
	version string // "" until the ledger exists in the store
}

// A state is the content of a ledger.
type state struct {
	Connector string `json:"connector"`
	TopicID   string `json:"topic.id,omitempty"`
	Epoch     int64  `json:"epoch"`
	Next      int64  `json:"offset"` // the next offset to write; -1 means use the consumer group's offset
	// Generation increases when offsets are rewound. It is part of object names, so that no object is overwritten.
	Generation int                        `json:"generation,omitempty"`
	Committed  []move                     `json:"committed,omitempty"`
	Schemas    map[string]json.RawMessage `json:"schemas,omitempty"`  // inferred schemas, by topic
	Prefixes   map[string]string          `json:"prefixes,omitempty"` // by topic; see labelPrefix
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

// newLedgers returns ledgers for the partitions. The caller must call [ledger.take] on each before using it.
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
	return fmt.Sprintf("%s%s/%s+%d", l.w.prefix, stateFolder, l.id.Topic, l.id.Number)
}

func (l *ledger) key() string     { return l.name() + ".json" }
func (l *ledger) staging() string { return l.name() + ".staged/" }

// take makes this task the partition's only writer. In the same atomic update, it applies the function change to the
// state.
func (l *ledger) take(ctx context.Context, change func(*state)) error {
	if err := l.load(ctx); err != nil {
		return err
	}
	if l.Connector != l.w.task.Connector {
		return fmt.Errorf("the connector %q writes the topic %s to %s: choose another directory, or use that connector name to resume its work",
			l.Connector, l.id.Topic, l.w.store.URL(l.w.prefix))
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
	if err := l.publish(ctx); err != nil {
		return err
	}
	return l.sweep(ctx)
}

func (l *ledger) load(ctx context.Context) error {
	content, version, err := l.w.store.Load(ctx, l.key())
	if l.version = version; err != nil || version == "" {
		l.state = state{Connector: l.w.task.Connector, Next: -1}
		return err
	}
	if err := json.Unmarshal(content, &l.state); err != nil {
		return fmt.Errorf("read %s: %w", l.w.store.URL(l.key()), err)
	}
	return nil
}

func (l *ledger) save(ctx context.Context) (err error) {
	content, _ := json.Marshal(l.state) // numbers, strings and valid JSON always encode
	if l.version, err = l.w.store.Swap(ctx, l.key(), content, l.version); errors.Is(err, ErrChanged) {
		return fmt.Errorf("another task has taken over partition %d of %s: %w", l.id.Number, l.id.Topic, err)
	}
	return err
}

func (l *ledger) stage(ctx context.Context, first int64, content []byte, contentType string) (move, error) {
	m := move{From: fmt.Sprintf("%s%d+%d", l.staging(), l.Epoch, first)}
	return m, l.w.store.Put(ctx, m.From, content, contentType)
}

// note stores the inferred schema of an object's topic in the ledger, and the prefix of the topic's directory names
// (see labelPrefix). Both depend on the rows seen so far. A later task sees other rows, and could otherwise choose
// narrower column types or different directory names.
func (l *ledger) note(o *object) {
	if prefix := l.w.prefixes[o.topic]; prefix != "" {
		l.Prefixes = with(l.Prefixes, o.topic, prefix)
	}
	if o.schema == nil {
		return
	}
	if columns := o.schema.Inferred(); columns != nil {
		l.Schemas = with(l.Schemas, o.topic, columns)
	}
}

// with sets an entry in a map keyed by topic. To bound the ledger's size, it starts an empty map when the old one has
// maxObjects entries.
func with[V any](m map[string]V, topic string, v V) map[string]V {
	if m == nil || len(m) >= maxObjects {
		m = map[string]V{}
	}
	m[topic] = v
	return m
}

func (l *ledger) commit(ctx context.Context, next int64, staged []move) error {
	l.Next, l.Committed = next, staged
	if err := l.save(ctx); err != nil {
		return err
	}
	return l.publish(ctx)
}

// publish moves the committed objects to their final names. It is idempotent, even if two tasks run it concurrently: a
// staged object is missing only after it was moved.
func (l *ledger) publish(ctx context.Context) error {
	for _, m := range l.Committed {
		if err := l.w.store.Move(ctx, m.From, m.To); err != nil {
			return err
		}
		l.w.task.Log.Debug("wrote an object", "object", l.w.store.URL(m.To))
	}
	return nil
}

// sweep deletes the objects that earlier epochs staged. A later epoch may already have begun, and its objects must
// stay.
func (l *ledger) sweep(ctx context.Context) error {
	return l.w.store.Sweep(ctx, l.staging(), func(name string) bool {
		number, _, _ := strings.Cut(name, "+")
		epoch, err := strconv.ParseInt(number, 10, 64)
		return err == nil && epoch < l.Epoch
	})
}
