// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

const (
	readWrite        = "READWRITE"
	readOnly         = "READONLY"
	readOnlyOverride = "READONLY_OVERRIDE" // read-only, even for contexts and subjects with their own mode
	importing        = "IMPORT"
)

var modes = []string{readWrite, readOnly, readOnlyOverride, importing}

// ModeFor returns the effective mode of a subject or context.
func (r Registry) ModeFor(n subjects.Name) string {
	mode := readWrite
	for _, scope := range scopes(n) {
		if mode != readOnlyOverride {
			mode = cmp.Or(r.Mode(scope), mode)
		}
	}
	return mode
}

func (r Registry) checkWritable(n subjects.Name) error {
	if mode := r.ModeFor(n); mode == readOnly || mode == readOnlyOverride {
		return Errorf(NotPermitted, "%s is in read-only mode", describe(n))
	}
	return nil
}

func describe(n subjects.Name) string {
	if n.Subject == "" {
		return "Context '" + n.Context + "'"
	}
	return "Subject '" + n.String() + "'"
}

// SetMode sets the mode of a subject or context. A switch to IMPORT fails if there are versions that are not deleted,
// and otherwise removes the soft-deleted versions permanently. The flag force skips both the check and the removal.
func (r Registry) SetMode(n subjects.Name, mode string, force bool) error {
	if !slices.Contains(modes, mode) {
		return Errorf(InvalidMode, "The mode %q is not one of %s", mode, strings.Join(modes, ", "))
	}
	if err := checkName(n); err != nil {
		return err
	}
	if mode == importing && !force && r.ModeFor(n) != importing {
		if v := subjects.First(r.Versions(n), subjects.Live); v != nil {
			return Errorf(NotPermitted, "Cannot import, because the subject '%s' has versions: add ?force=true to import beside them", v.Name)
		}
		if err := r.remove(slices.Collect(r.Versions(n))...); err != nil {
			return err
		}
	}
	r.PutMode(n, mode)
	return nil
}

// DeleteMode removes the mode of a subject or context. If n is a context and recursive is set, DeleteMode also removes
// the modes of the context's subjects.
func (r Registry) DeleteMode(n subjects.Name, recursive bool) {
	r.PutMode(n, "")
	if !recursive || n.Subject != "" {
		return
	}
	for other := range r.Moded() {
		if other.Context == n.Context && other != n {
			r.PutMode(other, "")
		}
	}
}
