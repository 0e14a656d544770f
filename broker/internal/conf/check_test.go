// SPDX-License-Identifier: Apache-2.0

package conf

import (
	"strings"
	"testing"
	"unicode"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// FuzzValues checks that the broker can read every value that it accepts, and that a refusal is one short line.
func FuzzValues(f *testing.F) {
	for _, seed := range []string{"", "1", "a:1,[::1]:2", "client_id=a.*", "client_id=\\Q", "0:1,", "\x1b[2J\n", strings.Repeat("x", 5000)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for _, o := range options {
			err := o.Check("name", value)
			switch {
			case err != nil && (len(err.Error()) > 1000 || strings.ContainsFunc(err.Error(), unicode.IsControl)):
				t.Errorf("refused with %q", err)
			case err == nil && o.Subscription != "":
				ForSubscription(map[string]string{o.Subscription: value})
			case err == nil && o.Broker == hostLimits && (&Defaults{Node: map[string]string{hostLimits: value}}).HostLimits() == nil:
				t.Errorf("%q is accepted and can't be read", value)
			}
		}
	})
}

func TestNoNameIsInTheTablesTwice(t *testing.T) {
	for _, kind := range []kmsg.ConfigResourceType{kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeGroupConfig} {
		for o := range Options(kind) {
			if find(kind, o.NameOn(kind)) != o {
				t.Errorf("%s is there twice", o.NameOn(kind))
			}
		}
	}
}
