// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/kafka/topicreader"
)

// letterHeader is the prefix of the headers that describe a dead letter's failure (KIP-1034).
const letterHeader = "__streams.errors."

// replayed caches what earlier requests have read from the topic that records the replays.
type replayed struct {
	mu      sync.Mutex
	reader  *topicreader.Reader // nil means that the next request reads the topic from its start
	letters map[string]bool     // by the key that the engine gives a replay: TOPIC-PARTITION-OFFSET
}

// withReplayed reads the topic of replays to its end, and calls look with a function that reports whether a dead
// letter was replayed. The topic does not exist before the first replay.
func (c *Cluster) withReplayed(ctx context.Context, look func(was func(Place) bool)) error {
	known := &c.replayed
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.reader == nil {
		known.reader = &topicreader.Reader{Client: c.client, Topic: c.app.Replays}
	}
	news, err := known.reader.Read(ctx)
	if err != nil {
		if known.reader = nil; !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("it is unknown which dead letters were replayed: %w", err)
		}
	}
	if news.Whole || err != nil {
		known.letters = map[string]bool{}
	}
	for _, r := range news.Records {
		known.letters[string(r.Key)] = true
	}
	look(func(at Place) bool { return known.letters[fmt.Sprintf("%s-%d-%d", at.Topic, at.Partition, at.Offset)] })
	return nil
}

// A Place is the position of a record.
type Place struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// markReplayed marks the records that are replayed dead letters.
func (c *Cluster) markReplayed(ctx context.Context, topic string, found *Found) {
	if len(found.Records) == 0 || !slices.Contains(c.app.DeadLetters, topic) {
		return
	}
	err := c.withReplayed(ctx, func(was func(Place) bool) {
		for i, r := range found.Records {
			found.Records[i].Replayed = was(Place{topic, r.Partition, r.Offset})
		}
	})
	if err != nil {
		found.Warning = err.Error()
	}
}

// A LetterCount is the number of dead letters in a topic.
type LetterCount struct {
	Topic    string `json:"topic"`
	Letters  int    `json:"letters"`
	Replayed int    `json:"replayed"` // of Letters
	// Partial is true if the topic has more offsets than were counted.
	Partial bool   `json:"partial,omitzero"`
	Error   string `json:"error,omitzero"` // why the counts are unknown
}

// lettersBack is the maximum number of offsets that are counted in a topic. Its partitions share them equally.
const lettersBack = 10_000

// Letters counts the dead letters of the application.
func (c *Cluster) Letters(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	page := Page[LetterCount]{len(c.app.DeadLetters), []LetterCount{}}
	for _, topic := range c.app.DeadLetters {
		count, err := c.countLetters(ctx, topic)
		if err != nil {
			count = LetterCount{Topic: topic, Error: err.Error()}
		}
		page.Items = append(page.Items, count)
	}
	reply.JSON(w, page)
}

func (c *Cluster) countLetters(ctx context.Context, topic string) (LetterCount, error) {
	count := LetterCount{Topic: topic}
	d, err := c.partitions(ctx, &search{topic: topic, partition: -1})
	if err != nil {
		return count, err
	}
	spans := map[int32]span{}
	for _, p := range d.Partitions {
		from := max(p.Start, p.Stable-max(lettersBack/int64(len(d.Partitions)), 1))
		spans[p.Partition], count.Partial = span{from, p.Stable}, count.Partial || from > p.Start
	}
	var all []Place
	if err := c.read(ctx, topic, spans, func(r *kgo.Record) { all = append(all, Place{topic, r.Partition, r.Offset}) }); err != nil {
		return count, err
	}
	count.Letters = len(all)
	err = c.withReplayed(ctx, func(was func(Place) bool) { count.Replayed = len(all) - len(slices.DeleteFunc(all, was)) })
	return count, err
}

// LetterEnds holds the end offsets of the dead-letter topics, by topic and partition.
type LetterEnds map[string]map[int32]int64

// LetterEnds returns the current end offsets of the dead-letter topics.
func (c *Cluster) LetterEnds(ctx context.Context) (LetterEnds, error) {
	ends := LetterEnds{}
	for _, topic := range c.app.DeadLetters {
		d, err := c.partitions(ctx, &search{topic: topic, partition: -1})
		if err != nil {
			return nil, err
		}
		ends[topic] = map[int32]int64{}
		for _, p := range d.Partitions {
			ends[topic][p.Partition] = p.End
		}
	}
	return ends, nil
}

// A Letter is a dead letter.
type Letter struct {
	Place
	Message string `json:"message"`
}

// LetterAgain returns the dead letter that the replay of another one has caused, or nil. The replay must be committed,
// and must have begun after the call that returned before.
func (c *Cluster) LetterAgain(ctx context.Context, replayed Place, before LetterEnds) (again *Letter, _ error) {
	var first *kgo.Record
	only := map[int32]span{replayed.Partition: {replayed.Offset, replayed.Offset + 1}}
	if err := c.read(ctx, replayed.Topic, only, func(r *kgo.Record) { first = r }); err != nil {
		return nil, err
	}
	if first == nil {
		return nil, errors.New("the dead letter has been deleted")
	}
	after, err := c.LetterEnds(ctx)
	if err != nil {
		return nil, err
	}
	for topic, ends := range after {
		spans := map[int32]span{}
		for p, end := range ends {
			spans[p] = span{before[topic][p], end}
		}
		err := c.read(ctx, topic, spans, func(r *kgo.Record) {
			if sameOrigin(first, r) {
				again = &Letter{Place{topic, r.Partition, r.Offset}, strings.ToValidUTF8(string(lastHeader(r, letterHeader+"message")), "\uFFFD")}
			}
		})
		if err != nil || again != nil {
			return again, err
		}
	}
	return nil, nil
}

// sameOrigin reports whether two dead letters hold the same record. A result that the broker rejected has no offset,
// so only its content identifies it.
func sameOrigin(a, b *kgo.Record) bool {
	same := func(name string) bool {
		return bytes.Equal(lastHeader(a, letterHeader+name), lastHeader(b, letterHeader+name))
	}
	if !same("topic") || !same("partition") || !same("offset") {
		return false
	}
	return string(lastHeader(a, letterHeader+"offset")) != "-1" || bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}
