// SPDX-License-Identifier: Apache-2.0

// Package shop has Protobuf messages for tests.
package shop

//go:generate protoc -I.. --go_out=.. --go_opt=paths=source_relative shop/money.proto shop/order.proto
