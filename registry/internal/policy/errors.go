// SPDX-License-Identifier: Apache-2.0

// Package policy decides what a schema registry accepts: new versions, deletions, configs and modes. It does no I/O.
// Its methods read the registry's state, and collect the records that the caller must write to the registry's topic.
package policy

import (
	"fmt"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// A Code is an error_code of the API. Its first three digits are the HTTP status.
type Code int

// The codes.
const (
	SubjectNotFound   Code = 40401
	VersionNotFound   Code = 40402
	SchemaNotFound    Code = 40403
	SubjectDeleted    Code = 40404
	SubjectNotDeleted Code = 40405
	VersionDeleted    Code = 40406
	VersionNotDeleted Code = 40407
	NoConfig          Code = 40408
	NoMode            Code = 40409
	Incompatible      Code = 40901
	InvalidSchema     Code = 42201
	InvalidVersion    Code = 42202
	InvalidLevel      Code = 42203
	InvalidMode       Code = 42204
	NotPermitted      Code = 42205
	Referenced        Code = 42206
	InvalidSubject    Code = 42208
	TooLarge          Code = 42209
	InvalidRuleSet    Code = 42210
	ContextNotEmpty   Code = 42211
	StoreFailed       Code = 50001
	TimedOut          Code = 50002
)

// Status returns the HTTP status of c.
func (c Code) Status() int {
	if c > 999 {
		return int(c) / 100
	}
	return int(c)
}

// An Error is the body of an error response.
type Error struct {
	Code    Code   `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string { return e.Message }

// Errorf returns an *Error.
func Errorf(code Code, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}

// NoSubject returns the error for a missing subject. Its text must not change, because some clients match on it.
func NoSubject(n subjects.Name) error { return Errorf(SubjectNotFound, "Subject '%s' not found.", n) }

// NoVersion returns the error for a missing version.
func NoVersion(number int32) error { return Errorf(VersionNotFound, "Version %d not found.", number) }
