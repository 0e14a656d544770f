// SPDX-License-Identifier: Apache-2.0

package postgres_test

import (
	"fmt"

	"github.com/millrace/millrace/connect/postgres"
)

func ExamplePlugins() {
	c, err := postgres.Plugins().Build("shop", map[string]string{
		"connector.class":    "io.debezium.connector.postgresql.PostgresConnector",
		"plugin.name":        "pgoutput",
		"database.hostname":  "localhost",
		"database.port":      "5432",
		"database.user":      "shop",
		"database.dbname":    "shop",
		"topic.prefix":       "shop",
		"table.include.list": "public.orders,public.customers",
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(c.Source.(postgres.Source).Tables)
	// Output: [public.orders public.customers]
}
