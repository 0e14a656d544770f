// SPDX-License-Identifier: Apache-2.0

package broker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/broker/internal/sasl"
	"github.com/millrace/millrace/broker/internal/secconf"
)

// securityProperties converts the listener, TLS and SASL configs given to [Config.Set] into [Listener] values.
type securityProperties struct{ secconf.Properties }

// setSecurity implements [Config.Set] for listener, TLS and SASL configs. The result known is false for any other name.
func (c *Config) setSecurity(name, value string) (known bool, err error) {
	c.security.Properties, err = c.security.With(name, value)
	switch {
	case errors.Is(err, secconf.ErrUnknown):
		return false, nil
	case errors.Is(err, secconf.ErrIgnored):
		err = fmt.Errorf("%w: %.100s", ErrIgnoredProperty, name)
	case err != nil:
	case name == "listeners":
		c.Listen = c.security.Address(name, plaintext)
	case name == "advertised.listeners":
		c.Advertise = c.security.Address(name, plaintext)
	}
	return true, err
}

func setFailedLoginDelay(c *Config, v string) error {
	d, err := units(v, time.Millisecond, 0)
	if err == nil {
		c.FailedLoginDelay = cmp.Or(d, -1)
	}
	return err
}

// listeners returns the listeners that the Kafka config "listeners" names. The listener named PLAINTEXT comes first,
// and takes its addresses from the arguments listen and advertise.
func (p securityProperties) listeners(listen, advertise string) (all []Listener, _ error) {
	if listen != "" {
		all = append(all, Listener{Name: plaintext, Addr: listen, Advertise: advertise})
	}
	for _, a := range p.Addresses("listeners") {
		if a.Listener != plaintext {
			all = append(all, Listener{Name: a.Listener, Addr: a.Addr})
		}
	}
	for i, l := range all {
		protocol, ok := p.Protocol(l.Name)
		if !ok {
			return nil, fmt.Errorf("listener %s has no protocol in listener.security.protocol.map", l.Name)
		}
		if strings.HasSuffix(protocol, "SSL") {
			all[i].TLS = new(TLS)
		}
		if strings.HasPrefix(protocol, "SASL") {
			all[i].SASL = new(SASL)
		}
	}
	return all, nil
}

// complete fills in the zero fields of l. It copies l.TLS and l.SASL first, because they belong to the caller.
func (p securityProperties) complete(l *Listener) error {
	l.Advertise = cmp.Or(l.Advertise, p.Address("advertised.listeners", l.Name))
	if l.SASL != nil {
		l.SASL = new(*l.SASL)
		l.SASL.complete(p, l.Name)
	}
	if l.TLS == nil {
		return nil
	}
	v := p.For(l.Name, "")
	l.TLS = new(*l.TLS)
	l.TLS.complete(v)
	// As in Kafka, ssl.client.auth without a listener prefix applies only to listeners without SASL (KIP-684).
	if l.SASL != nil {
		return l.TLS.applyClientAuth(v, v.Own("ssl.client.auth"))
	}
	return l.TLS.applyClientAuth(v, v.Text("ssl.client.auth"))
}

func (t *TLS) complete(v secconf.View) {
	if t.Cert == "" {
		t.Cert = v.Text("ssl.keystore.certificate.chain", "ssl.keystore.location")
		t.Key = cmp.Or(t.Key, v.Text("ssl.keystore.key", "ssl.keystore.location"))
	}
	t.Password = cmp.Or(t.Password, v.Text("ssl.keystore.password", "ssl.key.password"))
	t.ClientCAPassword = cmp.Or(t.ClientCAPassword, v.Text("ssl.truststore.password"))
	t.PrincipalRules = cmp.Or(t.PrincipalRules, v.Text("ssl.principal.mapping.rules"))
	if versions, err := secconf.ParseVersions(v.Text("ssl.enabled.protocols")); err == nil {
		t.MinVersion, t.MaxVersion = cmp.Or(t.MinVersion, slices.Min(versions)), cmp.Or(t.MaxVersion, slices.Max(versions))
	}
	if t.CipherSuites == nil {
		t.CipherSuites, _ = secconf.ParseCipherSuites(v.Text("ssl.cipher.suites"))
	}
}

// applyClientAuth applies a value of ssl.client.auth.
func (t *TLS) applyClientAuth(v secconf.View, auth string) error {
	if auth = strings.ToLower(auth); auth == "" || auth == "none" {
		return nil
	}
	t.ClientCertOptional = t.ClientCertOptional || auth == "requested"
	if t.ClientCA = cmp.Or(t.ClientCA, v.Text("ssl.truststore.certificates", "ssl.truststore.location")); t.ClientCA == "" {
		return fmt.Errorf("ssl.client.auth=%s needs the certificate authorities of clients (ssl.truststore.location)", auth)
	}
	return nil
}

func (s *SASL) complete(p securityProperties, listener string) {
	v := p.For(listener, "")
	s.MaxBytes = cmp.Or(s.MaxBytes, int(v.Int("sasl.server.max.receive.size")), 64<<10)
	s.Passwords = maps.Clone(s.Passwords)
	jaas := p.For(listener, sasl.Plain).Text("sasl.jaas.config")
	if set, _ := sasl.ParseJAAS(jaas); s.Passwords == nil && (len(set) > 0 || strings.Contains(jaas, ".PlainLoginModule")) {
		s.Passwords = set // as in Kafka, an empty set lets nobody log in with PLAIN
	}
	s.OAuth.complete(p.For(listener, sasl.OAuthBearer))
	names := s.Mechanisms
	if len(names) == 0 {
		names = v.List("sasl.enabled.mechanisms")
	}
	if len(names) == 0 {
		names = s.defaultMechanisms()
	}
	s.Mechanisms = nil
	for _, name := range names {
		s.Mechanisms = append(s.Mechanisms, strings.ToUpper(strings.TrimSpace(name)))
	}
}

func (o *OAuth) complete(v secconf.View) {
	const prefix = "sasl.oauthbearer."
	o.KeysURL = cmp.Or(o.KeysURL, v.Text(prefix+"jwks.endpoint.url"))
	o.Issuer = cmp.Or(o.Issuer, v.Text(prefix+"expected.issuer"))
	o.UserClaim = cmp.Or(o.UserClaim, v.Text(prefix+"sub.claim.name"))
	o.Refresh = cmp.Or(o.Refresh, v.Duration(prefix+"jwks.endpoint.refresh.ms", time.Millisecond))
	if o.Audiences == nil {
		o.Audiences = v.List(prefix + "expected.audience")
	}
	if v.Text(prefix+"clock.skew.seconds") != "" {
		o.ClockSkew = cmp.Or(o.ClockSkew, v.Duration(prefix+"clock.skew.seconds", time.Second), -1)
	}
}

// lifetimes returns the session lifetime of a listener for each SASL mechanism.
func (p securityProperties) lifetimes(l *Listener) map[string]time.Duration {
	all := make(map[string]time.Duration)
	for _, m := range l.SASL.Mechanisms {
		all[m] = cmp.Or(l.SASL.SessionLifetime, p.For(l.Name, m).Duration("connections.max.reauth.ms", time.Millisecond))
	}
	return all
}

// checkUsed rejects security configs that apply to no listener, because whoever set them would believe the broker to be
// more secure than it is.
func (p securityProperties) checkUsed(all []Listener) error {
	for _, name := range p.Listeners() {
		if !hasListener(all, name) && !p.IsController(name) {
			return fmt.Errorf("listener.name.%s.* is set, but no listener has that name", strings.ToLower(name))
		}
	}
	for _, a := range p.Addresses("advertised.listeners") {
		if a.Listener != plaintext && !hasListener(all, a.Listener) {
			return fmt.Errorf("an address is advertised for %s, but no listener has that name", a.Listener)
		}
	}
	if slices.ContainsFunc(all, func(l Listener) bool { return l.protocol() != plaintext }) {
		return nil
	}
	for _, listener := range append(p.Listeners(), "") {
		for _, name := range []string{"ssl.keystore.location", "ssl.keystore.key", "sasl.enabled.mechanisms", "sasl.jaas.config", "sasl.oauthbearer.jwks.endpoint.url"} {
			if !p.IsController(listener) && p.For(listener, sasl.Plain).Text(name) != "" {
				return fmt.Errorf("%s is set, but no listener has TLS or SASL: name one in listeners, such as SASL_SSL://:9093", name)
			}
		}
	}
	return nil
}

// staticListeners adds the listeners to the result of [Config.static], without their TLS and SASL settings.
func (c *Config) staticListeners(set map[string]string) {
	var addrs, advertised, protocols []string
	for _, l := range c.Listeners {
		addrs = append(addrs, l.Name+"://"+l.Addr)
		advertised = append(advertised, l.Name+"://"+l.Advertise)
		protocols = append(protocols, l.Name+":"+l.protocol())
	}
	set["listeners"] = strings.Join(addrs, ",")
	set["advertised.listeners"] = cmp.Or(strings.Join(advertised, ","), "PLAINTEXT://"+c.Advertise)
	set["listener.security.protocol.map"] = cmp.Or(c.security.For("", "").Text("listener.security.protocol.map"), strings.Join(protocols, ","))
}

func isSecurityProperty(name string) bool {
	known, _ := new(Config).setSecurity(name, "")
	return known
}
