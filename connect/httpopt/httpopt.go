// SPDX-License-Identifier: Apache-2.0

// Package httpopt declares the options of the connectors that send HTTP requests. Packages connect/web and
// connect/opensearch have an alias of [Client], so programs rarely import this package.
package httpopt

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// Client holds the authentication, TLS, timeout and retry options of HTTP requests. Connectors embed it.
type Client struct {
	// User is the user name for basic authentication. Default: none.
	User string `connect:"user" alias:"connection.user,connection.username" doc:"The user of basic authentication."`
	// Password is the password of User. Default: none.
	Password string `connect:"password,secret" alias:"connection.password" doc:"The user's password."`
	// Token is a bearer token. It cannot be combined with User. Default: none.
	Token string `connect:"token,secret" doc:"A bearer token."`
	// Headers are added to every request. Default: none.
	Headers map[string]string `connect:"headers,secret" doc:"Headers of every request, by name."`
	// CA is a PEM file with the certificate authorities to trust. Default: the system's.
	CA string `connect:"tls.ca" doc:"A PEM file of the certificate authorities to trust, instead of the system's."`
	// Cert is a PEM file with the client certificate. Default: none.
	Cert string `connect:"tls.cert" doc:"A PEM file with the client's certificate."`
	// Key is a PEM file with the private key of Cert. Default: none.
	Key string `connect:"tls.key" doc:"A PEM file with its private key."`
	// Timeout limits one request, including its response. Default: 1 minute.
	Timeout time.Duration `connect:"request.timeout.ms" alias:"read.timeout.ms" default:"1m" doc:"How long a request and its response may take."`
	// Retries is how often a request is retried before the task fails; -1 disables retries. Default: 10.
	Retries int `connect:"max.retries" default:"10" doc:"How often a request is retried before the task fails; -1 for never."`
	// Backoff is the pause before the first retry. It doubles with each retry, up to 10 s. Default: 100 ms.
	Backoff time.Duration `connect:"retry.backoff.ms" default:"100ms" doc:"The first pause before a retry. It doubles up to 10 s."`
}

// Check validates the options without reading any file.
func (c Client) Check() error {
	switch {
	case c.Password != "" && c.User == "":
		return errors.New("password: it needs a user")
	case c.Token != "" && c.User != "":
		return errors.New("token: set either it or user")
	case strings.ContainsFunc(strings.TrimSpace(c.Token), isControl):
		return errors.New("token: it has a control character")
	}
	for name, value := range c.Headers {
		if name == "" || strings.ContainsFunc(name, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }) {
			return fmt.Errorf("headers: %q is not the name of a header", name)
		}
		if strings.ContainsFunc(strings.TrimSpace(value), isControl) {
			return fmt.Errorf("headers.%s: it has a control character", name)
		}
	}
	return nil
}

func isControl(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
