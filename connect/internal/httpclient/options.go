// SPDX-License-Identifier: Apache-2.0

package httpclient

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/millrace/millrace/connect/httpopt"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// headerOf returns the headers that are sent with every request.
func headerOf(o httpopt.Client) http.Header {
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

// TLS loads the files named by the options tls.ca, tls.cert and tls.key. It returns nil if none is set.
func TLS(ca, cert, key string) (*tls.Config, error) {
	config, err := clientconfig.TLS{CA: ca, Cert: cert, Key: key, Of: "tls."}.Config()
	if err != nil { // the message names command-line flags, so turn them into option names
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
