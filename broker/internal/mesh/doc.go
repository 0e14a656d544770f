// SPDX-License-Identifier: Apache-2.0

// Package mesh provides the connections between the brokers of a cluster.
//
// Each connection begins with a TLS handshake, in which both ends prove that they have a key derived from the cluster's
// secret. Then the dialing end declares the connection's purpose:
//
//   - one-way messages, which may be lost ([Mesh.Send]);
//   - request-response calls ([Call]);
//   - a raw stream for Kafka's protocol, owned by the caller ([Mesh.Stream]). Unless one end asks for encryption, a
//     stream drops TLS after the handshake, so that records can be sent straight from file to socket (sendfile), as
//     they are for clients.
package mesh
