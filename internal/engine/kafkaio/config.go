// SPDX-License-Identifier: Apache-2.0

package kafkaio

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
	"github.com/millrace/millrace/internal/kafka/decompress"
	"github.com/millrace/millrace/internal/kafka/watchdog"
)

// Config configures the connection to a cluster.
type Config struct {
	Brokers  []string // host:port. Required.
	Group    string   // the group id. Required.
	ClientID string   // Default: the group id.

	TLS  *tls.Config       // Default: plain text.
	SASL clientconfig.SASL // Default: no authentication.

	// Dialer opens connections. An in-process broker supplies its own. Default: a [net.Dialer].
	Dialer func(ctx context.Context, network, address string) (net.Conn, error)

	// MaxInFlight limits the bytes that are appended but not yet acknowledged. Default: 32 MiB.
	MaxInFlight int64
	// MaxRecordBytes limits the size of a batch, and so of a record, for topics without a call of [Cluster.Limit].
	// Default: 1,000,012, like max.message.bytes.
	MaxRecordBytes int32
	// ReadMemory is the memory, in bytes, that one fetch of a [Reader] may take after decoding. Fetches shrink if
	// batches expand when they are decoded, but always return at least one batch. Default: 64 MiB.
	ReadMemory int64
	// Linger is how long a batch may wait for more records. It is also how long a fetch may be delayed while records
	// arrive steadily. [NoLinger] turns both off. Default: 5ms.
	Linger time.Duration
	// TransactionLinger is the linger of transactional producers, unless Linger or a client option sets one. It can be
	// long, because a commit sends all batches. Default: as for other producers.
	TransactionLinger time.Duration

	// NoAutoCreate stops producers and metadata lookups from asking a broker to create a missing topic. A write to a
	// missing topic then fails.
	NoAutoCreate bool

	// Transactions enables transactional producers. Client options that require the fallback path (see ByRecord) are
	// then an error.
	Transactions bool
	// TransactionTimeout is how long a transaction may last before the cluster aborts it. Default: 30s.
	TransactionTimeout time.Duration

	Log *slog.Logger // Default: discard.

	// OnUnreachable is called with the cause when no broker is reachable, and with nil when a broker responds again. It must
	// not block, and may be nil.
	OnUnreachable func(cause error)
	// OnThrottle is called with the throttle time of each throttled response. It must not block, and may be nil.
	OnThrottle func(time.Duration)

	// Extra holds franz-go options, which are applied last.
	Extra []kgo.Opt

	// ByRecord selects the fallback path, which produces and fetches through franz-go's own records. The fallback is
	// chosen automatically if Extra has an option that only franz-go implements. Tests set ByRecord to use it without
	// such an option.
	ByRecord bool
}

// NoLinger is the value of Linger that sends each record immediately.
const NoLinger time.Duration = -1

// Check returns all errors in the configuration.
func (c *Config) Check() error {
	var errs []error
	if len(c.Brokers) == 0 {
		errs = append(errs, errors.New("no broker address is given"))
	}
	if c.Group == "" {
		errs = append(errs, errors.New("no group id is given"))
	}
	if _, err := c.SASL.Client(); err != nil {
		errs = append(errs, err)
	}
	if err := kgo.ValidateOpts(c.Extra...); err != nil {
		errs = append(errs, fmt.Errorf("extra client options: %w", err))
	}
	return errors.Join(errs...)
}

// ClientOptions returns the options for a franz-go client of the same cluster: addresses, security and the extra
// options. Requests are retried for as long as their context allows, so the caller decides how long to wait for an
// unreachable broker.
func (c Config) ClientOptions() []kgo.Opt { return append(c.access(), c.Extra...) }

func (c *Config) access() []kgo.Opt {
	id := c.ClientID
	if id == "" {
		id = c.Group
	}
	opts := []kgo.Opt{kgo.SeedBrokers(c.Brokers...), decompress.Limit()}
	if id != "" {
		opts = append(opts, kgo.ClientID(id))
	}
	opts = append(opts,
		kgo.Dialer(c.dialRetriable),
		kgo.RequestRetries(math.MaxInt32),
		kgo.RetryTimeout(0),
		kgo.RetryBackoffFn(retryBackoff.Delay),
		kgo.AlwaysRetryEOF(), // a stopping broker closes connections that it has just accepted
	)
	if m, err := c.SASL.Client(); err == nil && m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	return opts
}

// options returns the options that every client of the engine has.
func (c *Config) options() []kgo.Opt {
	return append(c.access(),
		kgo.SoftwareNameAndVersion("millrace", "0"),
		kgo.DisableClientMetrics(),
		kgo.WithLogger(clientLog{c.Log}),
	)
}

// dial opens a connection, with TLS if it is configured.
func (c *Config) dial(ctx context.Context, network, address string) (net.Conn, error) {
	open := c.Dialer
	if open == nil {
		open = (&net.Dialer{Timeout: 10 * time.Second}).DialContext
	}
	conn, err := open(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if c.TLS == nil {
		return conn, nil
	}
	conf := c.TLS.Clone()
	if conf.ServerName == "" {
		if host, _, err := net.SplitHostPort(address); err == nil {
			conf.ServerName = host
		}
	}
	secure := tls.Client(conn, conf)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close() // the handshake error is the one to report
		return nil, &tlsError{err}
	}
	return secure, nil
}

// tlsError distinguishes a failed handshake from an unreachable broker.
type tlsError struct{ err error }

func (e *tlsError) Error() string { return "tls handshake: " + e.err.Error() }
func (e *tlsError) Unwrap() error { return e.err }

// dialer returns the dial function, which comes from the extra options if they set one.
func (c *Config) dialer() (watchdog.Dialer, error) {
	if len(c.Extra) == 0 {
		return c.dialRetriable, nil
	}
	return watchdog.DialerOf(c.ClientOptions()...)
}

// dialRetriable is like dial, but returns errors that franz-go retries. By default franz-go gives up immediately if the
// only address it knows refuses the connection.
func (c *Config) dialRetriable(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.dial(ctx, network, address)
	if _, ok := errors.AsType[*tlsError](err); err == nil || ok || ctx.Err() != nil {
		return conn, err
	}
	return nil, watchdog.DialError(network, err.Error())
}

// clientLog logs franz-go's messages at debug level. That is enough, because important problems also reach the
// application as errors or callbacks.
type clientLog struct{ log *slog.Logger }

func (l clientLog) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelInfo
	}
	return kgo.LogLevelNone
}

func (l clientLog) Log(_ kgo.LogLevel, msg string, args ...any) {
	l.log.Debug("kafka client: "+msg, args...)
}
