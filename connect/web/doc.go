// SPDX-License-Identifier: Apache-2.0

// Package web provides the HTTP connectors: [Source] listens for requests, [Poll] polls a URL, and [Sink] sends
// requests. docs/guide/connectors/http.md is the manual.
package web

import (
	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/httpopt"
)

// Client holds the authentication, TLS, timeout and retry options of requests. See [httpopt.Client] for its fields.
type Client = httpopt.Client

// Plugins returns the sources "http" and "http-poll", and the sink "http".
func Plugins() connect.Plugins {
	return connect.Plugins{
		{Name: "http", Doc: "Listens for HTTP requests, and turns their bodies into records.", Value: Source{}},
		{Name: "http-poll", Doc: "Polls a URL, and turns the items of its responses into records.", Value: Poll{}},
		{Name: "http", Doc: "Sends records to a URL.", Value: Sink{}},
	}
}
