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

// Config says how to reach a cluster. The zero value of a field means the
// default in its comment.
type Config struct {
	Brokers  []string // host:port; required
	Group    string   // group id; required
	ClientID string   // the group id

	TLS  *tls.Config       // none: plain text
	SASL clientconfig.SASL // none

	// Dialer opens connections: a broker in the same process gives one.
	Dialer func(ctx context.Context, network, address string) (net.Conn, error)

	// MaxInFlight bounds the bytes that are appended and not acknowledged. 32 MiB.
	MaxInFlight int64
	// MaxRecordBytes is the largest batch, and with it the largest record, that is sent
	// to a topic that Limit was not told of. 1,000,012: max.message.bytes' default.
	MaxRecordBytes int32
	// ReadMemory is what one fetch of a Reader may take in memory, in bytes: less is asked
	// for where batches grow when they are decoded. At least a batch comes. 64 MiB.
	ReadMemory int64
	// Linger is how long a batch may wait for more records, or a steady flow for the next fetch. 5ms; with NoLinger nothing waits.
	Linger time.Duration

	// NoAutoCreate keeps lanes and lookups from asking a broker to create a missing topic. A write to one fails.
	NoAutoCreate bool

	// Transactions says that lanes are transactional. Options that only the client's own way of sending knows are an error
	// then.
	Transactions bool
	// TransactionTimeout is how long a transaction may last before the cluster aborts it. 30s.
	TransactionTimeout time.Duration

	Log *slog.Logger // discards

	// OnAway is called when no broker can be reached, with the cause, and with nil
	// when one answers again. It must not block.
	OnAway func(cause error)
	// OnThrottle is called with the throttle time of each response that has one. It must not block. None.
	OnThrottle func(time.Duration)

	// Extra is an escape to franz-go: options that are applied last.
	Extra []kgo.Opt

	// ByRecord sends and fetches through the client's own records. The link does that by itself if Extra has options that
	// only they support; tests set it to take that path without such an option.
	ByRecord bool
}

// NoLinger is the Linger of who wants each record sent at once.
const NoLinger time.Duration = -1

// Check returns all that is wrong with the configuration.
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

// ClientOptions are the options of a franz-go client for the same cluster: the way
// to it, its security, and the extra options. Requests are tried again for as long
// as their context allows: a broker that is away is waited for, and it is the caller
// who says for how long.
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
		kgo.Dialer(c.persistent),
		kgo.RequestRetries(math.MaxInt32),
		kgo.RetryTimeout(0),
		kgo.RetryBackoffFn(retryBackoff.Delay),
		kgo.AlwaysRetryEOF(), // a broker that is stopping closes what it has just accepted
	)
	if m, err := c.SASL.Client(); err == nil && m != nil {
		opts = append(opts, kgo.SASL(m))
	}
	return opts
}

// options are those that every client of the engine has.
func (c *Config) options() []kgo.Opt {
	return append(c.access(),
		kgo.SoftwareNameAndVersion("millrace", "0"),
		kgo.DisableClientMetrics(),
		kgo.WithLogger(clientLog{c.Log}),
	)
}

// dial opens a connection, with TLS over it if there is any.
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
		_ = conn.Close() // the handshake's failure says it all
		return nil, &tlsError{err}
	}
	return secure, nil
}

// tlsError keeps a failed handshake from being taken for a broker that is away.
type tlsError struct{ err error }

func (e *tlsError) Error() string { return "tls handshake: " + e.err.Error() }
func (e *tlsError) Unwrap() error { return e.err }

// dialer gives the way to an address: that of the extra options, if they have one.
func (c *Config) dialer() (watchdog.Dialer, error) {
	if len(c.Extra) == 0 {
		return c.persistent, nil
	}
	return watchdog.DialerOf(c.ClientOptions()...)
}

// persistent is dial, with failures that the client tries again: of its own accord
// it gives up at once if the only address it knows refuses.
func (c *Config) persistent(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := c.dial(ctx, network, address)
	if _, ok := errors.AsType[*tlsError](err); err == nil || ok || ctx.Err() != nil {
		return conn, err
	}
	return nil, watchdog.DialError(network, err.Error())
}

// clientLog passes what the client says on as debugging help: whatever matters to
// the application comes back from it as an error or an event.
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
