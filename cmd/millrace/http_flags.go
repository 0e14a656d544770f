// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"crypto/tls"
	"os"

	"github.com/spf13/pflag"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// httpFlags configure authentication and TLS for an HTTP API.
type httpFlags struct {
	user, password string
	tls            clientconfig.TLS
	server         *tls.Config // set by the method complete; nil means no TLS
}

// register adds the flags of an API to f, with a prefix before each name.
func (flags *httpFlags) register(f *pflag.FlagSet, prefix, api string) {
	prefix += "http-"
	flags.tls.Of = prefix
	f.StringVar(&flags.user, prefix+"user", "", "user name that clients of "+api+" must log in with; $MILLRACE_HTTP_USER")
	f.StringVar(&flags.password, prefix+"password", "", "password of that user; prefer $MILLRACE_HTTP_PASSWORD")
	f.StringVar(&flags.tls.Cert, prefix+"cert", "", "TLS certificate `file` (PEM) for "+api)
	f.StringVar(&flags.tls.Key, prefix+"key", "", "private key `file` (PEM) for that certificate")
	f.StringVar(&flags.tls.CA, prefix+"ca", "", "`file` of CA certificates (PEM); "+api+" accepts only clients with a certificate signed by one of them")
}

// complete reads the environment and the files that the flags name.
func (flags *httpFlags) complete() error {
	flags.user, flags.password = cmp.Or(flags.user, os.Getenv("MILLRACE_HTTP_USER")), cmp.Or(flags.password, os.Getenv("MILLRACE_HTTP_PASSWORD"))
	switch security, err := flags.tls.Config(); {
	case err != nil:
		return cli.Usagef("%v", err)
	case (flags.user == "") != (flags.password == ""):
		return cli.Usagef("--%[1]suser and --%[1]spassword must be set together", flags.tls.Of)
	case security != nil && flags.tls.Cert == "":
		return cli.Usagef("--%[1]sca needs --%[1]scert and --%[1]skey", flags.tls.Of)
	case security != nil:
		flags.server = clientconfig.ServerOf(security)
	}
	return nil
}
