// SPDX-License-Identifier: Apache-2.0

// Package killtest has only tests. They copy a PostgreSQL table and a MariaDB table through each converter and some
// transforms, while processes are killed, columns are added and the server fails over.
package killtest
