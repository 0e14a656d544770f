// SPDX-License-Identifier: Apache-2.0

// Package schema connects the serdes of the packages avro, protobuf and jsonschema with a schema registry, and has the
// options that they share.
//
//	var (
//		registry = schema.FromEnv()
//		Orders   = avro.Topic[string, Order](registry, "orders")
//	)
//
// Nothing asks the registry before an application starts or a value is encoded or decoded. At its start, an
// application registers the schemas that it writes and checks those that it reads. While the registry is unavailable,
// tasks that meet a new schema wait. Package testdriver replaces the registry with memory.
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
	// ErrIncompatible is wrapped by the error for a schema that the registry refuses as incompatible, and for one that
	// the program's type can't read or write.
	ErrIncompatible = schemaclient.ErrIncompatible
	// ErrUnavailable is wrapped by the errors of a serde whose registry does not answer or denies access. The same call
	// may succeed later. An application never skips a record for it.
	ErrUnavailable = schemabinding.ErrUnavailable
)

// A Registry is the client of a schema registry with Confluent's API. Any number of serdes and goroutines may share it.
// It needs no closing.
type Registry schemaclient.Client

// Config says how a registry is reached.
type Config struct {
	// URL is the address, such as http://localhost:8081. Several, separated by commas, are tried in turn. The path
	// /contexts/.name chooses a context.
	URL string
	// User and Password are for basic authentication. They may also be part of the URL.
	User, Password string
	// Token returns a bearer token. It is called per request, so it can renew the token.
	Token func(context.Context) (string, error)
	// Headers are sent with each request, such as target-sr-cluster and Confluent-Identity-Pool-Id for Confluent Cloud.
	Headers map[string]string
	// TLS is for a URL with https. Nil: the system's certificates are trusted.
	TLS *tls.Config
	// Timeout limits one request. Default: 5 s.
	Timeout time.Duration
}

// NewRegistry returns the client of a registry. A wrong configuration fails the start of the application that uses it.
func NewRegistry(cfg Config) *Registry {
	return (*Registry)(schemaclient.NewClient(schemaclient.Config(cfg)))
}

// FromEnv is [NewRegistry] with these variables of the environment:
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

// Memory returns a registry for tests. It takes every schema, also with [LookUpOnly] and [Latest], and its ids mean
// nothing to anyone else.
func Memory() *Registry { return (*Registry)(schemaclient.InMemory()) }
