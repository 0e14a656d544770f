// SPDX-License-Identifier: Apache-2.0

// Package schema connects the serdes of the packages avro, protobuf and jsonschema to a schema registry, and has their
// common options.
//
//	var (
//		registry = schema.FromEnv()
//		Orders   = avro.Topic[string, Order](registry, "orders")
//	)
//
// The registry is not contacted until an application starts, or a value is encoded or decoded. When an application
// starts, it registers the schemas that it writes and checks the schemas that it reads. While the registry is
// unavailable, a task that encounters a new schema waits. Package testdriver replaces the registry with one in memory.
package schema

import (
	"context"
	"crypto/tls"
	"os"
	"time"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
	"github.com/millrace/millrace/internal/encoding/schemaclient"
)

var (
	// ErrIncompatible is wrapped by the error for a schema that the registry rejects as incompatible, or that does not
	// fit the Go type.
	ErrIncompatible = schemaclient.ErrIncompatible
	// ErrUnavailable is wrapped by the errors of a serde whose registry is unreachable or denies access. The same call
	// may succeed later. An application never skips a record because of this error.
	ErrUnavailable = schemabinding.ErrUnavailable
)

// A Registry is a client for a schema registry with Confluent's API. It is safe for concurrent use by any number of
// serdes, and does not need to be closed.
type Registry schemaclient.Client

// Config configures the connection to a registry.
type Config struct {
	// URL is the address of the registry, such as http://localhost:8081. Several addresses, separated by commas, are
	// tried in turn. The path /contexts/.name selects a schema context. Required.
	URL string
	// User and Password are the credentials for basic authentication. Default: those in the URL, if any.
	User, Password string
	// Token returns a bearer token. It is called for each request, so it can renew the token. Default: no token.
	Token func(context.Context) (string, error)
	// Headers are sent with each request. Confluent Cloud needs target-sr-cluster and Confluent-Identity-Pool-Id.
	// Default: none.
	Headers map[string]string
	// TLS configures connections to an https URL. Default: the system's root certificates are trusted.
	TLS *tls.Config
	// Timeout limits the duration of one request. Default: 5 s.
	Timeout time.Duration
}

// NewRegistry returns a client for a registry. If cfg is invalid, an application that uses the client fails to start.
func NewRegistry(cfg Config) *Registry {
	return (*Registry)(schemaclient.NewClient(schemaclient.Config(cfg)))
}

// FromEnv is like [NewRegistry], but reads the configuration from these environment variables:
//
//	MILLRACE_REGISTRY_URL
//	MILLRACE_REGISTRY_USER, MILLRACE_REGISTRY_PASSWORD
//	MILLRACE_REGISTRY_TOKEN
//	MILLRACE_REGISTRY_HEADERS                      name=value,name=value
//	MILLRACE_REGISTRY_CA                           a PEM file of the certificates to trust
//	MILLRACE_REGISTRY_CERT, MILLRACE_REGISTRY_KEY  PEM files of the client's certificate and key
func FromEnv() *Registry {
	return (*Registry)(schemaclient.FromEnv(os.Getenv(schemaclient.EnvPrefix + "URL")))
}

// Memory returns an in-memory registry for tests. It accepts every schema, even with [LookUpOnly] and [Latest]. Its
// schema ids are not valid in any other registry.
func Memory() *Registry { return (*Registry)(schemaclient.InMemory()) }
