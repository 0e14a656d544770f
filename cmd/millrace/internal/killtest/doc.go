// SPDX-License-Identifier: Apache-2.0

// Package killtest has only tests. They copy a PostgreSQL table and a MariaDB table through each converter and some
// transforms, and meanwhile kill processes, add columns and make the database server fail over.
package killtest
