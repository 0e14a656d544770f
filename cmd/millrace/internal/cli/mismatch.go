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

// probeTime bounds each question of mismatch.
const probeTime = 3 * time.Second

// mismatch finds out why a broker that listens has not answered: it hangs up on who speaks
// TLS, or wants to log in, where it doesn't expect that, and on who doesn't where it does. No
// user is told to it. The answer is empty if it is something else.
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
		MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, // nothing is told to it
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

// probe reports whether a broker tells its versions to a client that does not log in, and whether its metadata too.
func (f *Flags) probe(ctx context.Context, security *tls.Config) (understood, open bool) {
	var heard anyAnswer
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

// anyAnswer notes that the client's own ApiVersions was answered. Apache Kafka takes no second one before a login.
type anyAnswer struct{ atomic.Bool }

// OnBrokerRead implements kgo.HookBrokerRead.
func (a *anyAnswer) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		a.Store(true)
	}
}
