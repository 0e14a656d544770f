// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strconv"
	"strings"
)

// An address holds the server and credentials from the source's URL, merged with the options that override them.
type address struct {
	network, host, target    string
	user, password, database string
}

func (s Source) address() (address, error) {
	u, err := url.Parse(cmp.Or(s.URL, "mysql://"))
	switch { // do not return err itself, which would show the password
	case err != nil || u.Scheme != "mysql" && u.Scheme != "mariadb" || u.Opaque != "" || u.Fragment != "" || strings.Contains(u.Path, "@"):
		return address{}, errors.New("url: write it as mysql://user:password@host:port/database, with %-escapes for special characters")
	case u.RawQuery != "":
		return address{}, errors.New("url: it takes no parameters: see the options database.ssl.*")
	}
	password, _ := u.User.Password()
	a := address{
		network: "tcp", host: cmp.Or(s.Host, u.Hostname()),
		user: cmp.Or(s.User, u.User.Username()), password: cmp.Or(s.Password, password), database: strings.Trim(u.Path, "/"),
	}
	port := cmp.Or(u.Port(), "3306")
	if s.Port != 0 {
		port = strconv.Itoa(int(s.Port))
	}
	switch a.target = net.JoinHostPort(a.host, port); {
	case a.host == "":
		return a, errors.New("url: it needs a host, or set database.hostname")
	case a.user == "":
		return a, errors.New("url: it needs a user, or set database.user")
	case strings.HasPrefix(a.host, "/"):
		a.network, a.target = "unix", a.host
	}
	return a, nil
}

// tlsConfig loads the certificate files that the options name. It returns nil if TLS is disabled.
func (s Source) tlsConfig(host string) (*tls.Config, error) {
	if s.SSLMode == "disabled" {
		return nil, nil
	}
	config := &tls.Config{ServerName: host, InsecureSkipVerify: s.SSLMode != "verify_identity"}
	if s.SSLCA != "" {
		text, err := os.ReadFile(s.SSLCA)
		if err != nil {
			return nil, fmt.Errorf("database.ssl.ca: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("database.ssl.ca: %s has no certificate in PEM", s.SSLCA)
		}
	}
	if s.SSLCert != "" {
		pair, err := tls.LoadX509KeyPair(s.SSLCert, s.SSLKey)
		if err != nil {
			return nil, fmt.Errorf("database.ssl.cert: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if s.SSLMode == "verify_ca" {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: config.RootCAs, Intermediates: x509.NewCertPool()}
			for _, c := range state.PeerCertificates[1:] {
				options.Intermediates.AddCert(c)
			}
			_, err := state.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return config, nil
}
