// SPDX-License-Identifier: Apache-2.0

package vfs

import "context"

type contextKey struct{}

// NewContext returns a context that carries fsys. A broker that is opened with the context keeps its files on fsys. This
// lets tests give a broker a simulated disk, although its public Config has no field of an internal type.
func NewContext(ctx context.Context, fsys FS) context.Context {
	return context.WithValue(ctx, contextKey{}, fsys)
}

// FromContext returns the file system given to [NewContext], or nil.
func FromContext(ctx context.Context) FS {
	fsys, _ := ctx.Value(contextKey{}).(FS)
	return fsys
}
