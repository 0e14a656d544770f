// SPDX-License-Identifier: Apache-2.0

// Package opensearch writes records to OpenSearch or Elasticsearch as documents, through the _bulk API.
//
// A document's id comes from the record's key, and its version is the record's offset. A redelivered record, or a late
// write by a task that has lost its partition, therefore changes nothing. docs/guide/connectors/opensearch.md is the
// manual.
package opensearch

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/httpopt"
	"github.com/millrace/millrace/connect/internal/httpclient"
)

// Plugins returns the sink "opensearch", which has the alias "elasticsearch".
func Plugins() connect.Plugins {
	return connect.Plugins{{
		Name: "opensearch", Aliases: []string{"elasticsearch", "elasticsearch-sink"},
		Doc: "Writes records to OpenSearch or Elasticsearch as documents.", Value: Sink{},
	}}
}

// Client holds the authentication, TLS, timeout and retry options of requests. See [httpopt.Client] for its fields.
type Client = httpopt.Client

// A Sink keeps an index in sync with a topic. The index holds the last value of each key or, for a topic of change
// events, the rows of the table.
type Sink struct {
	URLs       []string `connect:"url,required" alias:"connection.url" doc:"The addresses of nodes. If one fails, the next is tried."`
	Index      string   `connect:"index" default:"${topic}" doc:"The index, alias or data stream. ${topic} is the topic in lower case."`
	IgnoreKey  bool     `connect:"key.ignore" doc:"Each record is a document of its own, with the id TOPIC+PARTITION+OFFSET."`
	Method     string   `connect:"write.method" default:"insert" oneof:"insert,upsert,create" doc:"A record replaces its document, is merged into it, or never changes it."`
	Versions   string   `connect:"version.type" default:"external" oneof:"external,internal" doc:"With insert: whether offsets are the versions, or the last write wins."`
	Nulls      string   `connect:"behavior.on.null.values" default:"delete" oneof:"delete,ignore,fail" doc:"Whether a null value deletes its key's document, is skipped, or is rejected."`
	Truncate   string   `connect:"behavior.on.truncate" default:"delete" oneof:"delete,ignore" doc:"Whether a truncation, and the end of a snapshot, deletes the table's documents. For this purpose, documents get the field __origin."`
	BatchSize  int      `connect:"batch.size" default:"2000" doc:"The maximum number of records in a request."`
	BatchBytes int      `connect:"bulk.size.bytes" default:"5242880" doc:"The maximum size of the documents in a request that has more than one."`
	Client
}

// Check validates the options.
func (s Sink) Check() error {
	for _, text := range s.URLs {
		u, err := httpclient.ParseURL(text)
		if err != nil {
			return fmt.Errorf("url: %w", err)
		}
		if u.RawQuery != "" || u.Fragment != "" {
			return errors.New("url: it can't have a query")
		}
	}
	if s.BatchSize < 1 || s.BatchBytes < 1 {
		return errors.New("batch.size and bulk.size.bytes: want numbers above 0")
	}
	if _, err := s.indexOf("topic"); err != nil {
		return err
	}
	return s.Client.Check()
}

// indexOf returns the index for a topic's records. It rejects names that would be a pattern or a list.
func (s Sink) indexOf(topic string) (string, error) {
	name := strings.ReplaceAll(s.Index, "${topic}", strings.ToLower(topic))
	switch {
	case strings.Contains(name, "${"):
		return "", errors.New("index: its only placeholder is ${topic}")
	case name != strings.ToLower(name):
		return "", fmt.Errorf("index: %q must be in lower case", name)
	case strings.ContainsAny(name, `\/*?"<>| ,#:`):
		return "", fmt.Errorf(`index: %q can't have a space or one of \/*?"<>|,#:`, name)
	case strings.Trim(name, ".") == "" || strings.ContainsAny(name[:1], "_-+") || len(name) > 255:
		return "", fmt.Errorf("index: %q can't be only dots, begin with _, - or +, or have more than 255 bytes", name)
	}
	return name, nil
}

// versioned reports whether offsets are the versions of documents.
func (s Sink) versioned() bool { return s.Method == "insert" && s.Versions == "external" }

// Open implements [connect.SinkConnector].
func (s Sink) Open(_ context.Context, task *connect.Task) (connect.Writer, error) {
	client, err := httpclient.Open(s.Client, 1, task.Log)
	if err != nil {
		return nil, err
	}
	return &writer{
		sink: s, task: task, cluster: cluster{client: client, urls: s.URLs, at: task.Index}, mapper: mapper{sink: s},
		rejected: map[connect.Partition]bool{}, unstamped: map[connect.Partition]bool{}, written: map[connect.Partition]string{},
	}, nil
}
