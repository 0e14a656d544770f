// SPDX-License-Identifier: Apache-2.0

// Package mesh connects the brokers of a cluster with each other, and with nobody else.
//
// Each connection begins with TLS, in which both ends prove that they have a key derived from the cluster's secret.
// Then the caller says what the connection is for:
//
//   - messages, which go one way and may be lost ([Mesh.Send]);
//   - calls, each with an answer ([Call]);
//   - a stream that belongs to the caller, for Kafka's protocol ([Mesh.Stream]). Unless one end asks for encryption,
//     a stream leaves TLS after the handshake, so that records go from file to socket as they do for clients.
package mesh
