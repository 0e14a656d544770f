// SPDX-License-Identifier: Apache-2.0

package plan

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/internal/statestore"
)

// LateRecords is the Op of the operator that receives the late records of windows.
const LateRecords = "late"

// CheckImport returns the reason why rows cannot be put into a store of s from outside, or nil if they can. No operator
// sees such rows arrive, so no other store may depend on them.
func (s *Sub) CheckImport(st *Store) error {
	store := st.Empty()
	_, importer := store.(statestore.Importer)
	windows, _ := store.(*statestore.WindowCore)
	switch {
	case windows != nil && windows.Sliced():
		return errors.New("it keeps slices that several windows share, and a window's result cannot be split into them")
	case windows != nil && windows.Options().Duplicates:
		return errors.New("it keeps several rows per key and time, as the buffer of a join does")
	case slices.ContainsFunc(s.Stores, func(other *Store) bool { return other.Past == st }) || st.Past != nil:
		return errors.New("it is versioned, so its latest rows and their history must change together")
	case !importer || st.Rows.Format != "" && st.Rows.Format != SliceRows:
		return errors.New("its rows are in an operator's internal format")
	}
	owner := s.ownerOf(st)
	if owner == nil || owner.OwnState || owner.Calls != nil {
		return nil
	}
	return s.checkDependents(owner, st)
}

// ownerOf returns the first operator that uses a store. Later ones only read it, unless they are custom processors.
func (s *Sub) ownerOf(st *Store) *Node {
	for n := range s.using(st) {
		return n
	}
	return nil
}

// checkDependents fails if n, or an operator that gets the changes of the table st from n, derives state from them.
func (s *Sub) checkDependents(n *Node, st *Store) error {
	if n.Op == TableChanges || n.Op == LateRecords || n.Lookup != nil {
		return nil
	}
	if n.Kind == Sink && n.Internal {
		return fmt.Errorf("its changes are grouped or joined through topic %q, and the results there would no longer match its rows", n.Topic)
	}
	for _, other := range n.Stores {
		if other != st && s.ownerOf(other) == n && other.Rows.Format != HeldRows {
			return fmt.Errorf("store %q depends on its rows, and would no longer match them", other.Name)
		}
	}
	for _, child := range n.Children {
		if err := s.checkDependents(child, st); err != nil {
			return err
		}
	}
	return nil
}
