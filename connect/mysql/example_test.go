// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"fmt"

	"github.com/millrace/millrace/connect/mysql"
)

// A config of Debezium works as it is.
func ExamplePlugins() {
	c, err := mysql.Plugins().Build("shop", map[string]string{
		"connector.class":                     "io.debezium.connector.mysql.MySqlConnector",
		"database.hostname":                   "localhost",
		"database.port":                       "3306",
		"database.user":                       "millrace",
		"database.password":                   "secret",
		"database.server.id":                  "184054",
		"topic.prefix":                        "eu",
		"database.include.list":               "shop,billing",
		"schema.history.internal.kafka.topic": "history.eu",
		"include.schema.changes":              "false",
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(c.Source.(mysql.Source).Databases)
	// Output: [shop billing]
}
