// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"slices"

	"github.com/millrace/millrace/internal/encoding/subjects"
)

// DeleteVersion deletes a version and returns its number. A version can be deleted permanently only after it has been
// soft-deleted.
func (r Registry) DeleteVersion(p subjects.Place, permanent bool) (int32, error) {
	filter := subjects.All
	if p.Number == Latest && !permanent {
		filter = subjects.Live
	}
	v, err := r.Version(p, filter)
	if err == nil {
		err = r.checkWritable(p.Name)
	}
	switch {
	case err != nil:
		return 0, err
	case v.Deleted && !permanent:
		return 0, Errorf(VersionDeleted, "Version %d of subject '%s' is soft deleted: add ?permanent=true to remove it", v.Number, v.Name)
	case !v.Deleted && permanent:
		return 0, Errorf(VersionNotDeleted, "Version %d of subject '%s' must be soft deleted first", v.Number, v.Name)
	case permanent:
		if !r.Has(v.Name, func(other *subjects.Version) bool { return other != v }) {
			r.removeSettings(v.Name)
		}
		return v.Number, r.remove(v)
	}
	deleted := *v
	deleted.Deleted = true
	r.PutVersion(deleted)
	return v.Number, r.checkUnreferenced(subjects.Live, v)
}

// DeleteSubject deletes all versions of a subject and returns their numbers. A subject can be deleted permanently only
// after it has been soft-deleted.
func (r Registry) DeleteSubject(n subjects.Name, permanent bool) ([]int32, error) {
	if !r.Has(n, subjects.All) {
		return nil, NoSubject(n)
	}
	if err := r.checkWritable(n); err != nil {
		return nil, err
	}
	versions := slices.DeleteFunc(slices.Collect(r.Versions(n)), func(v *subjects.Version) bool { return v.Deleted != permanent })
	numbers := make([]int32, len(versions))
	for i, v := range versions {
		numbers[i] = v.Number
	}
	switch live := r.Has(n, subjects.Live); {
	case !live && !permanent:
		return nil, Errorf(SubjectDeleted, "Subject '%s' is soft deleted: add ?permanent=true to remove it", n)
	case live && permanent:
		return nil, Errorf(SubjectNotDeleted, "Subject '%s' must be soft deleted first", n)
	case permanent:
		r.removeSettings(n)
		return numbers, r.remove(versions...)
	}
	r.SoftDelete(n)
	return numbers, r.checkUnreferenced(subjects.Live, versions...)
}

// DeleteContext deletes a context that has no versions.
func (r Registry) DeleteContext(context string) error {
	if v := subjects.First(r.Versions(subjects.Name{Context: context}), subjects.All); v != nil {
		return Errorf(ContextNotEmpty, "Context '%s' still has the subject '%s'", context, v.Subject)
	}
	if context == subjects.DefaultContext {
		return Errorf(NotPermitted, "The default context can't be deleted")
	}
	r.RemoveContext(context)
	return nil
}

func (r Registry) removeSettings(n subjects.Name) {
	r.PutConfig(n, nil)
	r.PutMode(n, "")
}

// remove deletes versions permanently. It fails if another version refers to one of them. That holds even if the
// referring version is soft-deleted, because records written with it must stay readable.
func (r Registry) remove(versions ...*subjects.Version) error {
	for _, v := range versions {
		r.RemoveVersion(v.Place)
	}
	return r.checkUnreferenced(subjects.All, versions...)
}

// checkUnreferenced fails if one of the given versions is referred to by another version that passes the filter.
// References among the given versions do not count.
func (r Registry) checkUnreferenced(filter subjects.Filter, versions ...*subjects.Version) error {
	among := make(map[*subjects.Version]bool, len(versions))
	for _, v := range versions {
		among[v] = true
	}
	for _, v := range versions {
		if by := subjects.First(r.Referrers(v.Place), func(by *subjects.Version) bool { return filter(by) && !among[by] }); by != nil {
			return Errorf(Referenced, "Version %d of subject '%s' has a reference to version %d of '%s': delete it first, in the same way", by.Number, by.Name, v.Number, v.Name)
		}
	}
	return nil
}
