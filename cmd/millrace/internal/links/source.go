// SPDX-License-Identifier: Apache-2.0

package links

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

const (
	prefix      = "mirror-"
	envPassword = "MILLRACE_MIRROR_PASSWORD" //nolint:gosec // the name of a variable
)

// Source holds the flags of "millrace broker" that name the cluster from which the broker copies its mirror topics.
// Source never uses the credentials that other commands read from the environment, because those belong to the local
// cluster.
type Source struct {
	mirror       broker.Mirror
	from         string
	acls         bool
	tls          clientconfig.TLS
	login        clientconfig.SASL
	passwordFile string
	tokens       clientconfig.Tokens
}

// Register adds the flags to f.
func (s *Source) Register(f *pflag.FlagSet) {
	s.tls.Of = prefix
	f.StringVar(&s.from, prefix+"from", "", "`host:port,...` of a source cluster whose topics are copied with their offsets preserved")
	f.StringVar(&s.mirror.Topics, prefix+"topics", "", "`regexp` that matches the full names of the topics to copy (default: all)")
	f.StringVar(&s.mirror.Groups, prefix+"groups", "", "`regexp` that matches the full names of the groups whose offsets are copied (default: all)")
	f.BoolVar(&s.acls, prefix+"acls", true, "copy the source's ACLs, if this broker has ACLs")
	f.DurationVar(&s.mirror.Interval, prefix+"interval", 0, "how often to refresh the source's topics, configs, ACLs and groups (default 5s)")
	f.BoolVar(&s.tls.On, prefix+"tls", false, "connect to the source with TLS; implied by the other TLS flags for the source")
	f.StringVar(&s.tls.CA, prefix+"ca", "", "`file` of CA certificates (PEM) to verify the source with (default: the system's)")
	f.StringVar(&s.tls.Cert, prefix+"cert", "", "client certificate `file` (PEM) to present to the source")
	f.StringVar(&s.tls.Key, prefix+"key", "", "private key `file` (PEM) for the client certificate")
	f.StringVar(&s.login.Mechanism, prefix+"sasl-mechanism", "", clientconfig.Mechanisms+" (default PLAIN if there is a user)")
	f.StringVar(&s.login.User, prefix+"user", "", "SASL user name for the source")
	f.StringVar(&s.passwordFile, prefix+"password-file", "", "`file` with the user's password (default: $"+envPassword+")")
	f.StringVar(&s.tokens.File, prefix+"token-file", "", "`file` with the OAUTHBEARER token, read at each login")
	f.StringVar(&s.tokens.URL, prefix+"token-url", "", "token `URL` of an OAuth provider; --mirror-user is the client id and its password the client secret")
	f.StringVar(&s.tokens.Scope, prefix+"token-scope", "", "`scopes` to request from --mirror-token-url")
	f.StringVar(&s.tokens.Extensions, prefix+"token-extensions", "", "`name=value,...` to send with the OAUTHBEARER token, such as logicalCluster=lkc-1")
}

// Apply sets m from the flags, which f must have parsed.
func (s *Source) Apply(m *broker.Mirror, f *pflag.FlagSet) (err error) {
	if s.mirror.From = clientconfig.Addresses(s.from); len(s.mirror.From) == 0 {
		f.Visit(func(given *pflag.Flag) {
			if strings.HasPrefix(given.Name, prefix) {
				err = cli.Usagef("--%s needs an address in --%sfrom", given.Name, prefix)
			}
		})
		return err
	}
	security, err := s.tls.Config()
	if err != nil {
		return cli.Usagef("%v", err)
	}
	mechanism, err := s.mechanism()
	if err != nil {
		return cli.Usagef("%v", err)
	}
	*m = s.mirror
	m.SkipACLs = !s.acls
	if security != nil {
		m.ClientOptions = append(m.ClientOptions, kgo.DialTLSConfig(security))
	}
	if mechanism != nil {
		m.ClientOptions = append(m.ClientOptions, kgo.SASL(mechanism))
	}
	return nil
}

// mechanism returns the SASL mechanism for the source cluster, or nil if the flags ask for no login.
func (s *Source) mechanism() (_ sasl.Mechanism, err error) {
	login := s.login
	if login.Password, err = s.password(); err != nil {
		return nil, fmt.Errorf("--%spassword-file: %w", prefix, err)
	}
	switch login, err = s.tokens.Complete(login, s.tls.CA); {
	case err != nil:
		return nil, errors.New(strings.ReplaceAll(err.Error(), "--", "--"+prefix))
	case login.Mechanism != "OAUTHBEARER" && (login.Mechanism != "" || s.passwordFile != "") && (login.User == "" || login.Password == ""):
		return nil, fmt.Errorf("a login at the source needs --%suser, and --%[1]spassword-file or $%s", prefix, envPassword)
	}
	return login.Client()
}

func (s *Source) password() (string, error) {
	if s.passwordFile == "" {
		return os.Getenv(envPassword), nil
	}
	file, err := os.Open(s.passwordFile)
	if err != nil {
		return "", err
	}
	defer file.Close()
	return cli.ReadPassword(file, os.Stderr)
}
