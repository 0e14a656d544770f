// SPDX-License-Identifier: Apache-2.0

// Module s3 connects topics with S3-compatible storage. It is apart so that other programs do not inherit its client and Parquet.
module github.com/millrace/millrace/connect/s3

go 1.27

toolchain go1.27.4

require github.com/millrace/millrace v0.0.0

replace github.com/millrace/millrace => ../..
