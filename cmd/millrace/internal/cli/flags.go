// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// Flags are the flags that all commands share. [Flags.Add] sets their defaults.
type Flags struct {
	Brokers string // host:port, separated by commas
	Timeout time.Duration
	JSON    bool

	TLS, Insecure bool
	CA, Cert, Key string // files, PEM

	Mechanism, User, Password string // SASL
	Tokens                    clientconfig.Tokens

	// Dial connects to an in-process broker in tests. Default: TCP.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Environment variables that provide flag defaults. They are useful for values that are set once per shell, and for
// secrets that must not appear in the process list.
const (
	envBrokers    = "MILLRACE_BROKERS"
	envTLS        = "MILLRACE_TLS"
	envCA         = "MILLRACE_CA"
	envCert       = "MILLRACE_CERT"
	envKey        = "MILLRACE_KEY"
	envMechanism  = "MILLRACE_SASL_MECHANISM"
	envUser       = "MILLRACE_USER"
	envPassword   = "MILLRACE_PASSWORD"
	envTokenFile  = "MILLRACE_TOKEN_FILE"
	envTokenURL   = "MILLRACE_TOKEN_URL"
	envTokenScope = "MILLRACE_TOKEN_SCOPE"
	envExtensions = "MILLRACE_TOKEN_EXTENSIONS"
)

// Add registers the flags on cmd and its subcommands.
func (f *Flags) Add(cmd *cobra.Command) {
	p := cmd.PersistentFlags()
	p.StringVarP(&f.Brokers, "brokers", "b", fromEnv(envBrokers, "127.0.0.1:9092"), "bootstrap brokers, as `host:port,...`; $"+envBrokers)
	p.String("context", os.Getenv(envContext), "`name` of a saved context, or none (default: the current context); $"+envContext)
	cmd.PersistentPreRunE = func(running *cobra.Command, _ []string) error { return applyContext(p, running.Flags()) }
	p.DurationVar(&f.Timeout, "timeout", 30*time.Second, "how long to wait for the cluster")
	p.BoolVar(&f.JSON, "json", false, "print JSON")
	encrypts, err := strconv.ParseBool(fromEnv(envTLS, "false"))
	encrypts = encrypts || err != nil // a misspelt value must not send a password in the clear
	p.BoolVar(&f.TLS, "tls", encrypts, "connect with TLS; implied by the other TLS flags; $"+envTLS)
	p.StringVar(&f.CA, "ca", os.Getenv(envCA), "`file` of CA certificates (PEM) to verify the brokers with (default: the system's); $"+envCA)
	p.StringVar(&f.Cert, "cert", os.Getenv(envCert), "`file` of the client's certificate (PEM); $"+envCert)
	p.StringVar(&f.Key, "key", os.Getenv(envKey), "`file` of the client's private key (PEM); $"+envKey)
	p.BoolVar(&f.Insecure, "insecure", false, "don't check the brokers' certificates")
	p.StringVar(&f.Mechanism, "sasl-mechanism", "", "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER (default PLAIN if there is a user); $"+envMechanism)
	p.StringVar(&f.User, "user", "", "SASL user name; $"+envUser)
	p.StringVar(&f.Password, "password", "", "SASL password, or OAUTHBEARER token; prefer $"+envPassword)
	p.StringVar(&f.Tokens.File, "token-file", os.Getenv(envTokenFile), "`file` with the OAUTHBEARER token, read at each login; $"+envTokenFile)
	p.StringVar(&f.Tokens.URL, "token-url", os.Getenv(envTokenURL), "token `URL` of an OAuth provider; --user is the client id and --password the client secret; $"+envTokenURL)
	p.StringVar(&f.Tokens.Scope, "token-scope", os.Getenv(envTokenScope), "`scopes` to request from --token-url; $"+envTokenScope)
	p.StringVar(&f.Tokens.Extensions, "token-extensions", os.Getenv(envExtensions), "`name=value,...` to send with the OAUTHBEARER token, such as logicalCluster=lkc-1; $"+envExtensions)
	for _, name := range []string{"ca", "cert", "key", "token-file"} {
		_ = cmd.MarkPersistentFlagFilename(name)
	}
	_ = cmd.RegisterFlagCompletionFunc("sasl-mechanism", cobra.FixedCompletions(strings.Split(clientconfig.Mechanisms, ", "), cobra.ShellCompDirectiveNoFileComp))
	_ = cmd.RegisterFlagCompletionFunc("context", contextNames)
	_ = cmd.RegisterFlagCompletionFunc("brokers", cobra.NoFileCompletions)
}

// BrokersGiven reports whether the user has named the brokers, by a flag, the environment or a context.
func BrokersGiven(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("brokers") || os.Getenv(envBrokers) != ""
}

func fromEnv(name, otherwise string) string {
	if v := os.Getenv(name); v != "" {
		return v
	}
	return otherwise
}

// Group returns a command that only groups subcommands. It prints its help if no subcommand is given, and fails on an
// unknown one.
func Group(use, short string, subs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use: use, Short: short, Args: noCommand, SuggestionsMinimumDistance: 2,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(subs...)
	return cmd
}

// noCommand rejects an argument where a subcommand is expected.
func noCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
		hint = " (did you mean " + strings.Join(near, " or ") + "?)"
	}
	return Usagef("unknown command %q%s: see %s --help", args[0], hint, cmd.CommandPath())
}

// FlagError returns the error for an invalid flag. If the flag follows an unknown subcommand, it reports that
// subcommand instead.
func FlagError(cmd *cobra.Command, err error) error {
	if args := cmd.Flags().Args(); cmd.HasSubCommands() && len(args) > 0 {
		return noCommand(cmd, args)
	}
	return Usagef("%v: see %s --help", err, cmd.CommandPath())
}
