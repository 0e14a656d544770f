// SPDX-License-Identifier: Apache-2.0

package kafkatest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/internal/testkit/kafkanode"
	"github.com/millrace/millrace/internal/testkit/securetest"
)

// StartSecured is like Start, with the listeners, users and authorizer of a [securetest.Site]. Addr remains a plaintext
// listener whose clients have all permissions; the other listeners are in Addrs.
func StartSecured(t testing.TB, site *securetest.Site, props ...string) *Kafka {
	t.Helper()
	cfg := kafkanode.Config{
		Listeners: securetest.Listeners(),
		Props:     append(site.Props(), props...),
		JVM:       append(slices.Clone(kafkanode.ShortLife), "-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+site.Provider.KeysURL),
	}
	for _, user := range site.Users {
		for _, mechanism := range []string{"SCRAM-SHA-256", "SCRAM-SHA-512"} {
			cfg.Format = append(cfg.Format, "--add-scram", fmt.Sprintf("%s=[name=%s,password=%s]", mechanism, user, securetest.Password(user)))
		}
	}
	return StartWith(t, cfg)
}
