// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/millrace/millrace/broker/internal/acls"
	"github.com/millrace/millrace/broker/internal/handler"
	"github.com/millrace/millrace/internal/kafka/acl"
)

// setAuthorizer accepts the class names of Kafka's built-in authorizers, which all make the same decisions.
func setAuthorizer(c *Config, v string) error {
	if v != "" && !acl.IsStandard(v) {
		return errors.New("want " + acl.StandardAuthorizer + ": other authorizers are written in Go, as Config.Authorizer")
	}
	c.ACLs = v != ""
	return nil
}

func setSuperUsers(c *Config, v string) error {
	users := acl.SuperUsers(v)
	if err := checkSuperUsers(users); err != nil {
		return err
	}
	c.SuperUsers = users
	return nil
}

func checkSuperUsers(users []string) error {
	for _, u := range users {
		if kind, _, ok := strings.Cut(u, ":"); !ok || kind != "User" && strings.EqualFold(kind, "User") ||
			strings.Contains(strings.ReplaceAll(u, " ", ""), ",User:") {
			return fmt.Errorf("super user %.100q: want User:NAME, and semicolons between several", u)
		}
	}
	return nil
}

// aclConfigs returns the static configs that describe the broker's authorization.
func (c *Config) aclConfigs() map[string]string {
	if !c.ACLs {
		return nil
	}
	class := acl.StandardAuthorizer
	if c.Authorizer != nil {
		class = "broker.Authorizer"
	}
	return map[string]string{
		"authorizer.class.name":          class,
		"super.users":                    strings.Join(c.SuperUsers, ";"),
		"allow.everyone.if.no.acl.found": strconv.FormatBool(c.AllowEveryoneIfNoACL),
	}
}

// openACLs loads the ACLs and creates the authorizer. It warns about settings that allow everybody, or nobody.
func (b *Broker) openACLs() {
	b.acls = acls.New(b.meta)
	switch c, n := &b.cfg, b.acls.Set().Len(); {
	case !c.ACLs && n+len(c.SuperUsers) > 0:
		b.log.Warn("ACLs and super users have no effect: no listener authenticates, and authorizer.class.name is not set", "acls", n)
	case c.ACLs && n+len(c.SuperUsers) == 0 && !c.AllowEveryoneIfNoACL && c.Authorizer == nil:
		b.log.Warn("all clients are denied: there are no ACLs, and super.users names no user who could create them")
	}
	denied := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "millrace_broker_authorization_failures_total", Help: "Operations that were denied to clients.",
	}, []string{"operation", "resource_type"})
	b.metrics.collectors = append(b.metrics.collectors, denied, prometheus.NewGaugeFunc(
		prometheus.GaugeOpts{Name: "millrace_broker_acls", Help: "Number of ACLs."},
		func() float64 { return float64(b.acls.Set().Len()) }))
	b.auth = &handler.Authorizer{
		Enabled: b.cfg.ACLs, SuperUsers: b.cfg.SuperUsers, AllowIfNoACL: b.cfg.AllowEveryoneIfNoACL,
		ACLs: b.acls, Topics: b.topics, Denied: denied, Logger: b.log,
	}
	if b.cfg.Authorizer != nil {
		b.auth.Custom = b.callAuthorizer
	}
}
