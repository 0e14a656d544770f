// SPDX-License-Identifier: Apache-2.0

// Package acl is Kafka's model of access control: operations, resources, ACLs, filters, and the decision
// that a set of ACLs makes (KIP-11, KIP-290, StandardAuthorizer). The broker enforces the decision and the
// command line explains it, both with this code.
package acl
