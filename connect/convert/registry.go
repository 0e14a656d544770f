// SPDX-License-Identifier: Apache-2.0

package convert

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
	"github.com/millrace/millrace/internal/encoding/schemaclient/jsonform"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// registered is the converter for Avro, Protobuf or JSON Schema, whose schemas are in a registry. It decodes all three
// formats, but encodes only the one in its field format.
type registered struct {
	format sr.SchemaType

	URL      string `connect:"schema.registry.url,required,secret" doc:"The registry; several addresses are separated by commas."`
	UserInfo string `connect:"basic.auth.user.info,secret" alias:"schema.registry.basic.auth.user.info" doc:"user:password."`
	Token    string `connect:"bearer.auth.token,secret" doc:"A token, in place of a user."`
	CA       string `connect:"schema.registry.tls.ca" doc:"A PEM file of CA certificates that verify the registry."`
	Cert     string `connect:"schema.registry.tls.cert" doc:"A PEM file with the client certificate."`
	Key      string `connect:"schema.registry.tls.key" doc:"A PEM file with the client's private key."`
	Subject  string `connect:"subject" doc:"The subject that a source writes, and from which a sink takes the schema context. The default is TOPIC-key or TOPIC-value."`
	Message  string `connect:"message" doc:"The full name of the Protobuf message that a source writes. The default is the schema's first."`
	RawBytes bool   `connect:"raw.bytes" doc:"If the whole Avro schema is bytes, omit the length prefix, as with Confluent's serializers."`

	Cluster string            `connect:"bearer.auth.logical.cluster" doc:"Sent as the header target-sr-cluster, for Confluent Cloud."`
	Pool    string            `connect:"bearer.auth.identity.pool.id" doc:"Sent as the header Confluent-Identity-Pool-Id, for Confluent Cloud."`
	Headers map[string]string `connect:"request.header,secret" doc:"Headers of each request to the registry, as request.header.NAME."`

	Register    string `connect:"auto.register.schemas" oneof:"true,false" doc:"Whether a source derives the schema of a new subject, and extends derived schemas. The default is true for change events."`
	Latest      bool   `connect:"use.latest.version" doc:"Has no effect: a source writes the latest version."`
	BasicSource string `connect:"basic.auth.credentials.source" oneof:"USER_INFO,URL" doc:"Has no effect: credentials in the URL and in basic.auth.user.info are both used."`
	TokenSource string `connect:"bearer.auth.credentials.source" oneof:"STATIC_TOKEN" doc:"Has no effect."`
	Enhanced    bool   `connect:"enhanced.avro.schema.support" doc:"Has no effect."`
	schemaless
}

// client returns a registry client whose requests are canceled when ctx ends.
func (c registered) client(ctx context.Context) (_ *schemaclient.Client, err error) {
	cfg := schemaclient.Config{URL: c.URL, Headers: map[string]string{"target-sr-cluster": c.Cluster, "Confluent-Identity-Pool-Id": c.Pool}}
	maps.Copy(cfg.Headers, c.Headers)
	maps.DeleteFunc(cfg.Headers, func(_, value string) bool { return value == "" })
	cfg.User, cfg.Password, _ = strings.Cut(c.UserInfo, ":")
	if c.Token != "" {
		cfg.Token = func(context.Context) (string, error) { return c.Token, nil }
	}
	if cfg.TLS, err = (clientconfig.TLS{CA: c.CA, Cert: c.Cert, Key: c.Key}).Config(); err != nil {
		return nil, errors.New(strings.ReplaceAll(err.Error(), "--", "schema.registry.tls."))
	}
	client := schemaclient.NewClient(cfg)
	// Nothing undoes this Attach, because the client is garbage-collected with its Step. The client's log is discarded,
	// because the worker already logs the errors of an unreachable registry.
	_, err = client.Attach(&schemabinding.User{Context: ctx, Log: slog.New(slog.DiscardHandler), Failures: new(atomic.Int64)})
	return client, err
}

func (c registered) Decoder(ctx context.Context, key bool) (connect.Step, error) {
	client, err := c.client(ctx)
	if err != nil {
		return nil, err
	}
	library, header := schemaclient.NewLibrary(client, jsonform.Reader), schemabinding.ValueHeader
	if key {
		header = schemabinding.KeyHeader
	}
	return step(key, func(r *connect.Record, data []byte) ([]byte, error) {
		if id, ok := r.Headers.Get(header); ok {
			data = slices.Concat(id, data)
			r.Headers = r.Headers.Without(header)
		}
		text, err := library.For(schemaclient.Origin{Subject: c.subjectOf(r.Origin().Topic, key), RawBytes: c.RawBytes}).Decode(data)
		if errors.Is(err, schemabinding.ErrUnavailable) {
			return nil, unavailable{err}
		}
		return orNil(withoutPlaceholders(text)), err
	}), nil
}

// unavailable is an error that fails the task regardless of errors.tolerance.
type unavailable struct{ error }

func (e unavailable) Unwrap() []error { return []error{connect.ErrUnavailable, e.error} }
