// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Secrets come from the environment or from files, because flags are visible in the process list.
const (
	envAdminPassword = "MILLRACE_ADMIN_PASSWORD"
	envHTTPToken     = "MILLRACE_HTTP_TOKEN"
)

// securityFlags configure TLS and SASL for the --listen address.
type securityFlags struct {
	tls                 broker.TLS
	sasl                string
	admin, passwordFile string
}

func (s *securityFlags) register(f *pflag.FlagSet) {
	f.StringVar(&s.tls.Cert, "tls-cert", "", "certificate `file` for TLS on --listen, PEM or PKCS #12; reloaded when it changes")
	f.StringVar(&s.tls.Key, "tls-key", "", "private key `file` for --tls-cert (default: the --tls-cert file)")
	f.StringVar(&s.tls.ClientCA, "tls-client-ca", "", "`file` of CA certificates; clients of --listen must present a certificate signed by one of them")
	f.StringVar(&s.sasl, "sasl", "", "clients of --listen must log in with one of these `mechanisms`: "+clientconfig.Mechanisms)
	f.StringVar(&s.admin, "admin", "", "`name` of a super user; it is created with the given password if the data directory has no user")
	f.StringVar(&s.passwordFile, "admin-password-file", "", "`file` with the password of --admin; or $"+envAdminPassword)
}

func (s *securityFlags) apply(cfg *broker.Config, f *pflag.FlagSet) error {
	for _, name := range []string{"tls-cert", "tls-client-ca", "sasl"} { // an unset variable in a script must not turn security off
		if f.Changed(name) && f.Lookup(name).Value.String() == "" {
			return cli.Usagef("--%s is empty", name)
		}
	}
	l := broker.Listener{Addr: cfg.Listen, Advertise: cfg.Advertise}
	if s.tls.Cert != "" {
		l.TLS = &s.tls
	}
	if s.sasl != "" {
		l.SASL = &broker.SASL{Mechanisms: strings.Split(s.sasl, ",")}
	}
	switch {
	case l.TLS == nil && s.tls.Key+s.tls.ClientCA != "":
		return cli.Usagef("--tls-key and --tls-client-ca need --tls-cert")
	case l.TLS == nil && l.SASL == nil:
	case l.Addr == "":
		return cli.Usagef("--tls-cert and --sasl apply to --listen, which the listeners config overrides: use the configs ssl.* and sasl.*")
	default:
		cfg.Listen, cfg.Advertise, cfg.Listeners = "", "", []broker.Listener{l}
	}
	return s.applyAdmin(cfg)
}

func (s *securityFlags) applyAdmin(cfg *broker.Config) error {
	if s.admin == "" {
		if s.passwordFile != "" {
			return cli.Usagef("--admin-password-file needs --admin")
		}
		return nil
	}
	password, err := s.adminPassword()
	if err != nil {
		return fmt.Errorf("--admin-password-file: %w", err)
	}
	name := strings.TrimPrefix(s.admin, "User:")
	cfg.SuperUsers = append(cfg.SuperUsers, "User:"+name)
	if password != "" {
		cfg.FirstUsers = map[string]string{name: password}
	}
	return nil
}

func (s *securityFlags) adminPassword() (string, error) {
	if s.passwordFile == "" {
		return os.Getenv(envAdminPassword), nil
	}
	f, err := os.Open(s.passwordFile)
	if err != nil {
		return "", err
	}
	defer f.Close()
	return cli.ReadPassword(f, os.Stderr)
}

// guardHTTP checks that the HTTP servers of the schema registry and the metrics do not bypass the authentication of the
// Kafka listeners. It returns the function that authorizes requests to metricsAddr, or nil if anyone may read the
// metrics.
func (flags *brokerFlags) guardHTTP(listeners []broker.Endpoint, metricsAddr string) (func(*http.Request) bool, error) {
	if !slices.ContainsFunc(listeners, func(e broker.Endpoint) bool { return e.Authenticates }) {
		if flags.security.admin != "" {
			return nil, cli.Usagef("--admin needs a listener that authenticates: give --sasl or --tls-client-ca")
		}
		return nil, nil
	}
	if r := &flags.registry; flags.withRegistry && r.cfg.User == "" && r.http.tls.CA == "" {
		return nil, cli.Usagef("the broker requires authentication, so its registry must too: set --registry-http-user and $MILLRACE_HTTP_PASSWORD, or --registry-http-ca")
	}
	if token := os.Getenv(envHTTPToken); token != "" {
		return func(r *http.Request) bool {
			return clientconfig.SameSecret(r.Header.Get("Authorization"), "Bearer "+token)
		}, nil
	}
	if at, _ := netip.ParseAddrPort(metricsAddr); metricsAddr != "" && !at.Addr().IsLoopback() {
		return nil, cli.Usagef("the broker requires authentication, and metrics reveal topic and user names: set $%s, or give --metrics a loopback address", envHTTPToken)
	}
	return nil, nil
}
