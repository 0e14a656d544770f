// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/encoding/subjects"
	"github.com/millrace/millrace/internal/kafka/topicreader"
)

// A registry caches what earlier requests have read from the schema registry's topic.
type registry struct {
	mu     sync.Mutex
	reader *topicreader.Reader // nil means that the next request reads the topic from its start
	state  *subjects.State
}

// A Version is a version of a subject. Schema and References are set only in Subject.Shown.
type Version struct {
	Subject    string               `json:"subject"`
	Version    int32                `json:"version"`
	ID         int32                `json:"id"`
	Type       string               `json:"type"`
	Deleted    bool                 `json:"deleted"`
	Schema     string               `json:"schema,omitzero"`
	References []subjects.Reference `json:"references,omitzero"`
}

// A Subject lists the versions of a subject, newest first, and shows one of them in full.
type Subject struct {
	Versions []Version `json:"versions"`
	Shown    Version   `json:"shown"`
}

func versionOf(v *subjects.Version) Version {
	return Version{Subject: v.Name.String(), Version: v.Number, ID: v.ID, Type: v.Type, Deleted: v.Deleted}
}

// latest returns the newest version that is not deleted, else the newest, else nil.
func latest(s *subjects.State, n subjects.Name) *subjects.Version {
	return cmp.Or(subjects.First(s.Newest(n), subjects.Live), subjects.First(s.Newest(n), subjects.All))
}

// withSubjects reads the registry's topic to its end and passes the resulting state to a callback. A cluster without
// the topic has no subjects.
func (c *Cluster) withSubjects(ctx context.Context, look func(*subjects.State)) error {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	known := &c.registry
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.reader == nil {
		known.reader = &topicreader.Reader{Client: c.client, Topic: subjects.DefaultTopic}
	}
	news, err := known.reader.Read(ctx)
	if err != nil {
		if known.reader = nil; !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
	}
	if news.Whole || err != nil {
		known.state = subjects.New()
	}
	for _, record := range news.Records {
		// An invalid record is skipped, as the registry itself does.
		_ = known.state.Apply(subjects.Record{Key: record.Key, Value: record.Value}, 0)
	}
	look(known.state)
	return nil
}

// Subjects lists the subjects of the schema registry, each by its latest version.
func (c *Cluster) Subjects(w http.ResponseWriter, r *http.Request) {
	var names []string
	versions := map[string]*subjects.Version{}
	err := c.withSubjects(r.Context(), func(s *subjects.State) {
		for n := range s.Subjects(subjects.Name{Context: subjects.AnyContext}) {
			names, versions[n.String()] = append(names, n.String()), latest(s, n)
		}
	})
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	page := Page[Version]{Items: []Version{}}
	if names, page.Total, err = pageOf(r, names); err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	for _, name := range names {
		page.Items = append(page.Items, versionOf(versions[name]))
	}
	reply.JSON(w, page)
}

// Subject shows a subject with the version that the request names, or with its latest.
func (c *Cluster) Subject(w http.ResponseWriter, r *http.Request) {
	n, number := subjects.ParseName(r.PathValue("subject"), subjects.DefaultContext), r.URL.Query().Get("version")
	var answer Subject
	var shown *subjects.Version
	err := c.withSubjects(r.Context(), func(s *subjects.State) {
		if number == "" {
			shown = latest(s, n)
		}
		for v := range s.Newest(n) {
			if answer.Versions = append(answer.Versions, versionOf(v)); strconv.Itoa(int(v.Number)) == number {
				shown = v
			}
		}
	})
	switch {
	case err != nil:
		reply.Fail(w, problemOf(err))
	case shown == nil:
		reply.Fail(w, reply.NewProblem(http.StatusNotFound, "no-such-subject", fmt.Errorf("there is no version %s of the subject %q", cmp.Or(number, "at all"), n)))
	default:
		answer.Shown = versionOf(shown)
		answer.Shown.Schema = shown.Schema
		for _, ref := range shown.References {
			ref.Subject = ref.Target(n.Context).Name.String()
			answer.Shown.References = append(answer.Shown.References, ref)
		}
		reply.JSON(w, answer)
	}
}
