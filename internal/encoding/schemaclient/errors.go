// SPDX-License-Identifier: Apache-2.0

package schemaclient

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/millrace/millrace/internal/encoding/schemabinding"
)

// ErrIncompatible is schema.ErrIncompatible.
var ErrIncompatible = errors.New("incompatible schema")

var (
	errNotFound = errors.New("not in the registry")
	// errAccess is fatal while an application starts. Once the application runs, the error counts as an outage of the
	// registry, because no record is at fault.
	errAccess = errors.New("no access to the schema registry")
)

// The registry's error codes for a missing subject and a missing schema. The code for a missing version lies between
// them.
const codeNoSubject, codeNoSchema = 40401, 40403

// classify converts the error of a request to an error of this package. The result does not wrap the original error,
// because the engine would take a wrapped context.Canceled for its own shutdown.
func classify(err error) error {
	if err == nil {
		return nil
	}
	response, ok := errors.AsType[*sr.ResponseError](err)
	if !ok {
		if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted || errors.Is(err, http.ErrSchemeMismatch) {
			return fmt.Errorf("%w: %s", errAccess, err.Error())
		}
		return fmt.Errorf("%w: %s", schemabinding.ErrUnavailable, err.Error())
	}
	kind := errAccess
	switch status := response.StatusCode; {
	case response.ErrorCode >= codeNoSubject && response.ErrorCode <= codeNoSchema:
		return errNotFound
	case status == http.StatusConflict:
		return fmt.Errorf("%w: %s", ErrIncompatible, response.Error())
	case status == http.StatusUnprocessableEntity:
		return fmt.Errorf("the registry rejects it: %s", response.Error())
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout:
		kind = schemabinding.ErrUnavailable
	}
	return fmt.Errorf("%w: %s %s: status %d: %.200q", kind, response.Method, response.URL, response.StatusCode, response.Error())
}

// whileRunning converts err for use while records are processed, when an access error counts as an outage.
func whileRunning(err error) error {
	if errors.Is(err, errAccess) {
		return fmt.Errorf("%w: %w", schemabinding.ErrUnavailable, err)
	}
	return err
}

// errNoKeySchema wraps ErrUnavailable, so that a starting application waits for the key schema as it does during an
// outage.
type errNoKeySchema struct{}

func (errNoKeySchema) Error() string {
	return "it has no schema yet, and stored keys must have the id that the topic's producer uses"
}

func (errNoKeySchema) Unwrap() error { return schemabinding.ErrUnavailable }

func ofSubject(subject string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("subject %q: %w", subject, err)
}
