// SPDX-License-Identifier: Apache-2.0

// Package dsl has the property tests of the DSL, with one subpackage per subject. They run operators in package
// crashsim and compare the results with naive models. They are separate from kstream and ktable so that each package
// compiles quickly.
package dsl
