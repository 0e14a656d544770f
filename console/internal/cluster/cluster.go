// SPDX-License-Identifier: Apache-2.0

// Package cluster serves the API for the topics, records and groups of a Kafka cluster.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/console/internal/reply"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/kafka/admin/groups"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// A Cluster holds the HTTP handlers for one Kafka cluster.
type Cluster struct {
	client *kgo.Client
	adm    *kadm.Client
	open   func(...kgo.Opt) (*kgo.Client, error)
	app    Application

	server     atomic.Pointer[schemaclient.Client] // nil: schemas are read from the registry's topic
	registry   registry
	heartbeats heartbeats
	replayed   replayed
}

// An Application is what the application behind a console knows about its topics. It is zero if there is none.
type Application struct {
	Encodings   func(topic string) Encodings
	DeadLetters []string // the dead-letter topics
	Replays     string   // the topic that records which dead letters were replayed
}

// New returns a Cluster that creates its Kafka clients with the function open.
func New(open func(...kgo.Opt) (*kgo.Client, error), app Application) (*Cluster, error) {
	client, err := open()
	if err != nil {
		return nil, err
	}
	if app.Encodings == nil {
		app.Encodings = func(string) Encodings { return Encodings{} }
	}
	return &Cluster{client: client, adm: kadm.NewClient(client), open: open, app: app}, nil
}

// Close closes the connections.
func (c *Cluster) Close() { c.client.Close() }

// brokerTimeout bounds the wait for the brokers.
const brokerTimeout = 15 * time.Second

func withBrokerTimeout(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), brokerTimeout)
}

func problemOf(err error) reply.Problem {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return reply.NewProblem(http.StatusNotFound, "no-such-topic", err)
	case errors.Is(err, errNoPartition):
		return reply.NewProblem(http.StatusNotFound, "no-such-partition", err)
	case errors.Is(err, kerr.GroupIDNotFound):
		return reply.NewProblem(http.StatusNotFound, "no-such-group", err)
	}
	return reply.NewProblem(http.StatusServiceUnavailable, "cluster", fmt.Errorf("the brokers: %w", err))
}

// A Topic is an entry in the list of topics.
type Topic struct {
	Name        string `json:"name"`
	Partitions  int    `json:"partitions"`
	Replication int    `json:"replication"`
	Records     int64  `json:"records"` // number of offsets, including compacted ones; -1 if unknown
	Error       string `json:"error,omitzero"`
}

// A Page holds the first items of a list.
type Page[T any] struct {
	Total int `json:"total"` // all matching items
	Items []T `json:"items"`
}

// maxItems is the default size of a page.
const maxItems = 200

// pageOf returns the first page of the names that contain the request's search text, and the number of matches.
func pageOf(r *http.Request, names []string) (page []string, total int, err error) {
	limit := maxItems
	if text := r.URL.Query().Get("limit"); text != "" {
		if limit, err = strconv.Atoi(text); err != nil || limit < 1 {
			return nil, 0, fmt.Errorf("limit=%s: want a number above 0", text)
		}
	}
	search := strings.ToLower(r.URL.Query().Get("search"))
	names = slices.DeleteFunc(names, func(n string) bool { return !strings.Contains(strings.ToLower(n), search) })
	slices.Sort(names)
	return names[:min(limit, len(names))], len(names), nil
}

// Topics lists topics.
func (c *Cluster) Topics(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	all, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	names, total, err := pageOf(r, all.Names())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	page := Page[Topic]{total, []Topic{}}
	var starts, ends kadm.ListedOffsets
	if len(names) > 0 { // a partition that fails is missing from the results, and its topic's size is unknown
		starts, _ = c.adm.ListStartOffsets(ctx, names...)
		ends, _ = c.adm.ListEndOffsets(ctx, names...)
	}
	for _, name := range names {
		t := all[name]
		item := Topic{Name: name, Partitions: len(t.Partitions), Replication: t.Partitions.NumReplicas(), Records: sizeOf(t, starts, ends)}
		if t.Err != nil {
			item.Error = t.Err.Error()
		}
		page.Items = append(page.Items, item)
	}
	reply.JSON(w, page)
}

// sizeOf returns the number of offsets in a topic, or -1 if it is unknown for any partition.
func sizeOf(t kadm.TopicDetail, starts, ends kadm.ListedOffsets) (size int64) {
	if t.Err != nil {
		return -1
	}
	for p := range t.Partitions {
		at := groups.TopicPartition{Topic: t.Topic, Partition: p}
		start, end := groups.OffsetOf(starts, at), groups.OffsetOf(ends, at)
		if start < 0 || end < 0 {
			return -1
		}
		size += end - start
	}
	return size
}

// A Partition describes one partition of a topic.
type Partition struct {
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1: none
	Replicas  []int32 `json:"replicas"`
	InSync    []int32 `json:"inSync"`
	Start     int64   `json:"start"`  // Start, Stable and End are -1 if unknown
	Stable    int64   `json:"stable"` // where the first open transaction begins, or End
	End       int64   `json:"end"`
}

// A Detail is the full description of a topic.
type Detail struct {
	Name       string            `json:"name"`
	Partitions []Partition       `json:"partitions"`
	Configs    map[string]string `json:"configs"` // only the topic's own overrides
	Decoded    bool              `json:"decoded"` // the application knows the encodings

	id kadm.TopicID
}

// Topic describes a topic.
func (c *Cluster) Topic(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	d, err := c.describe(ctx, r.PathValue("topic"))
	if err == nil {
		err = c.addConfigs(ctx, d)
	}
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	reply.JSON(w, d)
}

// describe describes a topic, without its configs.
func (c *Cluster) describe(ctx context.Context, name string) (*Detail, error) {
	all, err := c.adm.ListTopicsWithInternal(ctx, name)
	if err == nil {
		err = all[name].Err
	}
	if err != nil {
		return nil, fmt.Errorf("topic %q: %w", name, err)
	}
	starts, err := c.adm.ListStartOffsets(ctx, name)
	if groups.ListingFailed(err) {
		return nil, err
	}
	// In this order, the last stable offsets are below the ends only where a transaction is open.
	ends, err := c.adm.ListEndOffsets(ctx, name)
	if groups.ListingFailed(err) {
		return nil, err
	}
	stable, err := c.adm.ListCommittedOffsets(ctx, name)
	if groups.ListingFailed(err) {
		return nil, err
	}
	d := &Detail{Name: name, Partitions: []Partition{}, Configs: map[string]string{}, Decoded: c.app.Encodings(name).Keys.Valid(), id: all[name].ID}
	for _, p := range all[name].Partitions.Sorted() {
		at := groups.TopicPartition{Topic: name, Partition: p.Partition}
		end := groups.OffsetOf(ends, at)
		d.Partitions = append(d.Partitions, Partition{
			p.Partition, p.Leader, orEmpty(p.Replicas), orEmpty(p.ISR), groups.OffsetOf(starts, at), min(groups.OffsetOf(stable, at), end), end,
		})
	}
	return d, nil
}

func (c *Cluster) addConfigs(ctx context.Context, d *Detail) error {
	configs, err := c.adm.DescribeTopicConfigs(ctx, d.Name)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // readers of a topic need not have DescribeConfigs
		return err
	}
	for _, of := range configs {
		for _, c := range of.Configs {
			if c.Source == kmsg.ConfigSourceDynamicTopicConfig {
				d.Configs[c.Key] = c.MaybeValue()
			}
		}
	}
	return nil
}

func orEmpty(all []int32) []int32 { return append([]int32{}, all...) }

// A Group is an entry in the list of groups.
type Group struct {
	Name    string `json:"name"`
	Type    string `json:"type"`
	State   string `json:"state"`
	Members int    `json:"members"`
	Lag     int64  `json:"lag"`              // -1: not known
	Unknown int    `json:"unknown,omitzero"` // partitions whose lag is unknown, and missing from Lag
	Error   string `json:"error,omitzero"`
}

// Groups lists groups.
func (c *Cluster) Groups(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	all, err := watchdog.AskAll(ctx, func() (kadm.ListedGroups, error) { return c.adm.ListGroups(ctx) })
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	names, total, err := pageOf(r, all.Groups())
	if err != nil {
		reply.Fail(w, reply.NewProblem(http.StatusBadRequest, "bad-request", err))
		return
	}
	page := Page[Group]{total, []Group{}}
	if len(names) > 0 {
		described, err := groups.Describe(ctx, c.client, func(name string, err error, _ string) {
			page.Items = append(page.Items, Group{Name: name, State: all[name].State, Lag: -1, Error: err.Error()})
		}, names...)
		if err != nil {
			reply.Fail(w, problemOf(err))
			return
		}
		page.Items = append(page.Items, c.lags(ctx, described)...)
	}
	slices.SortFunc(page.Items, func(a, b Group) int { return cmp.Compare(a.Name, b.Name) })
	reply.JSON(w, page)
}

func (c *Cluster) lags(ctx context.Context, described []groups.Group) []Group {
	var all []Group
	for _, g := range described {
		item := Group{Name: g.Name, Type: g.Type, State: g.State, Members: len(g.Members), Lag: -1}
		if p, err := groups.ProgressOf(ctx, c.adm, g); err != nil {
			item.Error = err.Error()
		} else {
			item.Lag, item.Unknown = p.Lag, p.Unknown
		}
		all = append(all, item)
	}
	return all
}

// Group describes a group.
func (c *Cluster) Group(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := withBrokerTimeout(r)
	defer cancel()
	var why error
	described, err := groups.Describe(ctx, c.client, func(name string, err error, _ string) { why = fmt.Errorf("group %q: %w", name, err) }, r.PathValue("group"))
	if err = errors.Join(err, why); err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	p, err := groups.ProgressOf(ctx, c.adm, described[0])
	if err != nil {
		reply.Fail(w, problemOf(err))
		return
	}
	reply.JSON(w, p)
}
