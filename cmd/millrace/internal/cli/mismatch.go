// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/kafka/clientconfig"
)

// probeTime is the timeout of a probe: a trial connection that finds out why a broker does not respond.
const probeTime = 3 * time.Second

// mismatch diagnoses why a listening broker has not responded. A broker just closes the connection if the client's use
// of TLS or SASL does not match the listener, so mismatch probes the alternatives. The probes send no SASL credentials.
// It returns advice for the user, or "" if the cause is something else.
func (f *Flags) mismatch(ctx context.Context, failure error) string {
	if errors.Is(failure, syscall.ECONNREFUSED) || ctx.Err() != nil {
		return ""
	}
	security, err := f.TLSConfig()
	if err != nil {
		return ""
	}
	login, err := f.sasl()
	if err != nil {
		return ""
	}
	speaks := func(with *tls.Config) bool { understood, _ := f.probe(ctx, with); return understood }
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](failure)
	switch understood, open := f.probe(ctx, security); {
	case understood && login != nil && open:
		return "this listener does not use SASL: leave out --user, --sasl-mechanism and $" + envUser
	case understood && login == nil && !open:
		return "this listener requires a login: add --user and --password, or a token"
	case understood, untrusted:
	case security != nil && speaks(nil):
		return "this listener does not speak TLS: leave out --tls, --ca, --cert, --key and --insecure"
	default:
		return mismatchOfTLS(security != nil, speaks)
	}
	return ""
}

// mismatchOfTLS finds out whether a broker speaks TLS, and whether it wants a client certificate.
func mismatchOfTLS(tried bool, speaks func(*tls.Config) bool) string {
	var asked atomic.Bool
	answered := speaks(&tls.Config{
		MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, // the probe sends no secrets
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			asked.Store(true)
			return new(tls.Certificate), nil
		},
	})
	switch {
	case answered && !tried:
		return "this listener requires TLS: add --tls"
	case !answered && asked.Load():
		return "the broker requires a valid client certificate from a CA that it trusts: see --cert and --key"
	}
	return ""
}

// probe connects without logging in. It reports whether the broker responds to ApiVersions (understood), and whether it
// also responds to Metadata (open).
func (f *Flags) probe(ctx context.Context, security *tls.Config) (understood, open bool) {
	var heard anyResponse
	opts := []kgo.Opt{kgo.ClientID("millrace"), kgo.SeedBrokers(clientconfig.Addresses(f.Brokers)...), kgo.RequestRetries(0), kgo.WithHooks(&heard)}
	switch {
	case f.Dial != nil:
		opts = append(opts, kgo.Dialer(f.Dial))
	case security != nil:
		opts = append(opts, kgo.DialTLSConfig(security))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return false, false
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	_, err = req.RequestWith(ctx, cl)
	return heard.Load(), err == nil
}

// anyResponse is a client hook that notes whether the broker has responded to the client's initial ApiVersions request.
// A probe cannot send a second one, because Apache Kafka accepts only one before a login.
type anyResponse struct{ atomic.Bool }

// OnBrokerRead implements kgo.HookBrokerRead.
func (a *anyResponse) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		a.Store(true)
	}
}
