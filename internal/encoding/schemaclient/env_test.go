// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHeadersAreSentAndAnOlderRegistryIsNamed(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("target-sr-cluster") != "lsrc-1" || r.Header.Get("Confluent-Identity-Pool-Id") != "pool-2" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = w.Write([]byte(`{"schemaType":"PROTOBUF","schema":"message M {}"}`))
	}))
	defer server.Close()
	for headers, want := range map[string]string{
		"target-sr-cluster=lsrc-1, Confluent-Identity-Pool-Id=pool-2": "Redpanda does before 25.2",

		"":           "401",
		"s3cret":     "$MILLRACE_REGISTRY_HEADERS: want NAME=VALUE",
		"a b=s3cret": `the header "a b" has an invalid name`,
	} {
		t.Setenv(EnvPrefix+"HEADERS", headers)
		_, err := FromEnv(server.URL).server.byID(t.Context(), schemaID{number: 1}, "")
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "s3cret") {
			t.Errorf("headers %q: error %v, want %q and no secret", headers, err, want)
		}
	}
}
