// SPDX-License-Identifier: Apache-2.0

// Package acl implements Kafka's model of access control: operations, resources, ACLs, filters, and the authorization
// decision for a set of ACLs (KIP-11, KIP-290, StandardAuthorizer). The broker uses it to enforce decisions, and the
// command line to explain them.
package acl
