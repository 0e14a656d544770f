// SPDX-License-Identifier: Apache-2.0

// Package windowspec validates window definitions and does their arithmetic, in milliseconds since the Unix epoch.
//
// The Spec types of package window are defined as the types of this package, so a conversion gives the operators and
// stores access to these methods. Package window documents the semantics.
package windowspec
