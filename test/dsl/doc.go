// SPDX-License-Identifier: Apache-2.0

// Package dsl has the property tests of the DSL, a package for each subject: operators run in package crashsim, and their
// results are compared with those of naive models. They stand apart from kstream and ktable so that each compiles quickly.
package dsl
