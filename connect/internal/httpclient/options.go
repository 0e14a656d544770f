// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Options are those of all connectors that send requests.
type Options struct {
	User     string            `connect:"user" alias:"connection.user,connection.username" doc:"The user of basic authentication."`
	Password string            `connect:"password,secret" alias:"connection.password" doc:"The user's password."`
	Token    string            `connect:"token,secret" doc:"A bearer token."`
	Headers  map[string]string `connect:"headers,secret" doc:"Headers of every request, by name."`
	CA       string            `connect:"tls.ca" doc:"A PEM file of the authorities to trust, in place of the system's."`
	Cert     string            `connect:"tls.cert" doc:"A PEM file with the client's certificate."`
	Key      string            `connect:"tls.key" doc:"A PEM file with its private key."`
	Timeout  time.Duration     `connect:"request.timeout.ms" alias:"read.timeout.ms" default:"1m" doc:"How long a request and its answer may take."`
	Retries  int               `connect:"max.retries" default:"10" doc:"How often a request is repeated before the task fails; -1 for never."`
	Backoff  time.Duration     `connect:"retry.backoff.ms" default:"100ms" doc:"The first pause before a retry. It doubles up to 10 s."`
}

// Check returns what is wrong with the options. It reads no file.
func (o Options) Check() error {
	switch {
	case o.Password != "" && o.User == "":
		return errors.New("password: it needs a user")
	case o.Token != "" && o.User != "":
		return errors.New("token: set either it or user")
	case strings.ContainsFunc(strings.TrimSpace(o.Token), isControl):
		return errors.New("token: it has a control character")
	}
	for name, value := range o.Headers {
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

// header returns the headers of every request.
func (o Options) header() http.Header {
	h := http.Header{"User-Agent": {"millrace-connect"}}
	if o.User != "" {
		(&http.Request{Header: h}).SetBasicAuth(o.User, o.Password)
	}
	if o.Token != "" {
		h.Set("Authorization", "Bearer "+strings.TrimSpace(o.Token))
	}
	for name, value := range o.Headers {
		h.Set(name, strings.TrimSpace(value))
	}
	return h
}

// TLS reads the files of the options tls.ca, tls.cert and tls.key. Without any it returns nil.
func TLS(ca, cert, key string) (*tls.Config, error) {
	config, err := clientconfig.TLS{CA: ca, Cert: cert, Key: key, Of: "tls."}.Config()
	if err != nil { // it names flags
		return nil, errors.New(strings.ReplaceAll(err.Error(), "--tls.", "tls."))
	}
	return config, nil
}

// ParseURL parses the address of a server. Its error does not repeat the address.
func ParseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, errors.New("want http://HOST[:PORT][/PATH] or the same with https, and special characters escaped")
	}
	return u, nil
}
