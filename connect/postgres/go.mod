// SPDX-License-Identifier: Apache-2.0

// Module postgres captures the changes of PostgreSQL. It is apart so that other programs do not inherit its driver.
module github.com/millrace/millrace/connect/postgres

go 1.27

toolchain go1.27.4

require github.com/millrace/millrace v0.0.0

replace github.com/millrace/millrace => ../..
