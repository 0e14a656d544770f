// SPDX-License-Identifier: Apache-2.0

// Package schema has the tests of the schema registry serdes that need a server, an application or Java. They are here
// so that the server's libraries stay out of the go.sum of programs that use the serdes.
package schema
