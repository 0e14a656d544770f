// SPDX-License-Identifier: Apache-2.0

// Module redis connects topics with Redis. It is apart so that other programs do not inherit its client.
module github.com/millrace/millrace/connect/redis

go 1.27

toolchain go1.27.4

require github.com/millrace/millrace v0.0.0

replace github.com/millrace/millrace => ../..
