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

	"github.com/millrace/millrace/internal/access"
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
	// A broker tells its versions before the login, and its metadata only after it.
	speaks := func(with *tls.Config) bool { return f.answers(ctx, with, kmsg.NewPtrApiVersionsRequest()) }
	isOpen := func() bool {
		return f.answers(ctx, security, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](failure)
	switch understood := speaks(security); {
	case understood && login != nil && isOpen():
		return "the broker asks for no user there: leave out --user, --sasl-mechanism and $" + envUser
	case understood && login == nil && !isOpen():
		return "the broker asks for a login there: add --user and --password, or a token"
	case understood, untrusted:
	case security != nil && speaks(nil):
		return "the broker does not speak TLS there: leave out --tls, --ca, --cert, --key and --insecure"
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
		return "the broker speaks TLS there: add --tls"
	case !answered && asked.Load():
		return "the broker asks for a valid client certificate of an authority that it trusts: see --cert and --key"
	}
	return ""
}

// answers reports whether a broker answers a request of a client that does not log in.
func (f *Flags) answers(ctx context.Context, security *tls.Config, req kmsg.Request) bool {
	opts := []kgo.Opt{kgo.ClientID("millrace"), kgo.SeedBrokers(access.Addresses(f.Brokers)...), kgo.RequestRetries(0)}
	switch {
	case f.Dial != nil:
		opts = append(opts, kgo.Dialer(f.Dial))
	case security != nil:
		opts = append(opts, kgo.DialTLSConfig(security))
	}
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return false
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(ctx, probeTime)
	defer cancel()
	_, err = cl.Request(ctx, req)
	return err == nil
}
