// SPDX-License-Identifier: Apache-2.0

package sqldb_test

import (
	"fmt"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/sqldb"
	"github.com/millrace/millrace/processor"
	"github.com/millrace/millrace/topic"
)

// The table word_counts has a row for each word while the topology runs. The program imports its driver, such as
// github.com/jackc/pgx/v5/stdlib.
func ExampleSink() {
	counts := topic.Of[string, int64]("counts")
	t := processor.NewTopology("words")
	connect.Sink(t, counts, sqldb.Sink{URL: "postgres://app@localhost/words", Table: "word_counts", KeyFields: []string{"word"}, ValueColumn: "count"})
}

func ExampleSink_Check() {
	_, err := connect.Complete(sqldb.Sink{URL: "mysql://app@localhost"})
	fmt.Println(err)
	// Output: url: it names no database, as in mysql://user@host/db
}
