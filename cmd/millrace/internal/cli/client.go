// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// Client returns a client for the cluster that the flags name, once one of its brokers has responded. The caller closes
// it. The error is a UsageError, ErrUnreachable or a rejected login.
func (f *Flags) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	cl, err := f.open(opts...)
	if err != nil {
		return nil, err
	}
	if err := f.ping(ctx, cl); err != nil {
		return nil, err
	}
	return cl, nil
}

// Consumer is like [Flags.Client], but returns a client for polling records.
func (f *Flags) Consumer(ctx context.Context, opts ...kgo.Opt) (*decompress.Consumer, error) {
	cl, err := decompress.Open(f.open, opts...)
	if err != nil {
		return nil, err
	}
	if err := f.ping(ctx, cl.Client); err != nil {
		return nil, err
	}
	return cl, nil
}

func (f *Flags) open(opts ...kgo.Opt) (*kgo.Client, error) {
	all, err := f.Options()
	if err != nil {
		return nil, err
	}
	cl, err := watchdog.Clients(nil, all...)(opts...)
	if err != nil {
		return nil, Usagef("%v", err)
	}
	return cl, nil
}

// ping checks that cl reaches a broker. If not, it closes cl and returns the cause.
func (f *Flags) ping(ctx context.Context, cl *kgo.Client) error {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	// A ping fails fast, whereas ordinary requests would keep retrying.
	if err := cl.Ping(ctx); err != nil {
		cl.Close()
		if errors.Is(err, kerr.UnsupportedSaslMechanism) {
			return fmt.Errorf("log in at %s: choose another --sasl-mechanism (the default is PLAIN): %w", f.Brokers, err)
		}
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			return fmt.Errorf("log in at %s: %w", f.Brokers, err)
		}
		if why := f.mismatch(ctx, err); why != "" {
			return fmt.Errorf("%w: %s: %s (%w)", ErrUnreachable, f.Brokers, why, err)
		}
		return fmt.Errorf("%w: %s: %w", ErrUnreachable, f.Brokers, err)
	}
	return nil
}

// Admin runs fn with an admin client for the cluster, within --timeout.
func (f *Flags) Admin(ctx context.Context, fn func(ctx context.Context, adm *kadm.Client, cl *kgo.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout)
	defer cancel()
	cl, err := f.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	adm.SetTimeoutMillis(int32(min(f.Timeout.Milliseconds(), 1<<31-1)))
	err = fn(ctx, adm, cl)
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("%w within %v: %w", ErrUnreachable, f.Timeout, err)
	}
	if err != nil && strings.Contains(err.Error(), tooOld) {
		return fmt.Errorf("the broker does not support this request: %w", err)
	}
	return err
}

// tooOld is part of kgo's error text for a request that the broker does not support. kgo does not export the error.
const tooOld = "broker is too old"

// Options converts the flags to kgo client options.
func (f *Flags) Options() ([]kgo.Opt, error) {
	seeds := clientconfig.Addresses(f.Brokers)
	if len(seeds) == 0 {
		return nil, Usagef("--brokers names no broker")
	}
	if f.Timeout <= 0 {
		return nil, Usagef("--timeout %v: must be above 0", f.Timeout)
	}
	// Retry on EOF, because a broker that is cut off from its cluster closes connections. A wrong login causes EOF too,
	// but the method Client detects that case.
	opts := []kgo.Opt{kgo.ClientID("millrace"), kgo.SeedBrokers(seeds...), decompress.Limit(), kgo.AlwaysRetryEOF()}
	security, err := f.TLSConfig()
	switch {
	case err != nil:
		return nil, err
	case f.Dial != nil:
		opts = append(opts, kgo.Dialer(f.Dial))
	case security != nil:
		opts = append(opts, kgo.DialTLSConfig(security))
	}
	mechanism, err := f.sasl()
	if err != nil {
		return nil, err
	}
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, nil
}

// TLSConfig returns the TLS configuration, or nil if no TLS flag is set.
func (f *Flags) TLSConfig() (*tls.Config, error) {
	cfg, err := clientconfig.TLS{On: f.TLS, Insecure: f.Insecure, CA: f.CA, Cert: f.Cert, Key: f.Key}.Config()
	if err != nil {
		return nil, Usagef("%v", err)
	}
	return cfg, nil
}

// credentials returns the SASL credentials from the flags, with the environment as the fallback.
func (f *Flags) credentials() (clientconfig.SASL, error) {
	return f.Tokens.Complete(clientconfig.SASL{
		Mechanism: cmp.Or(f.Mechanism, os.Getenv(envMechanism)),
		User:      cmp.Or(f.User, os.Getenv(envUser)), Password: cmp.Or(f.Password, os.Getenv(envPassword)),
	}, f.CA)
}

// sasl returns the SASL mechanism, or nil if neither a mechanism nor a user is set.
func (f *Flags) sasl() (sasl.Mechanism, error) {
	s, err := f.credentials()
	switch {
	case err != nil:
		return nil, Usagef("%v", err)
	case s.Mechanism == "":
		return nil, nil
	case s.Mechanism == "OAUTHBEARER" && s.Token == nil:
		return nil, Usagef("--sasl-mechanism %s: no token in --password or $%s, and no --token-file or --token-url", s.Mechanism, envPassword)
	case s.Mechanism != "OAUTHBEARER" && (s.User == "" || s.Password == ""):
		return nil, Usagef("--sasl-mechanism %s: no user or no password: --user or $%s, --password or $%s", s.Mechanism, envUser, envPassword)
	}
	m, err := s.Client()
	if err != nil {
		return nil, Usagef("%v", err)
	}
	return m, nil
}
