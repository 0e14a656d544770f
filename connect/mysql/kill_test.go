// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestACopyIsEqualAfterKillsOfConnectorsAndServer(t *testing.T) {
	t.Parallel()
	s, random := start(t), testkit.Rand(t)
	db, _ := s.database(t)
	s.exec(t, "CREATE DATABASE copy")
	loads := []*load{newLoad(db, random)}
	loads = append(loads, loads[0].another(random))
	loads[0].steps(50)

	broker := connecttest.Broker(t)
	source := connecttest.Worker(t, broker.Addr, map[string]map[string]string{"in": {
		"connector.class": "mysql", "url": "mysql://root@" + s.Addr + "/" + db.name, "topic.prefix": "p", "topic.creation.default.partitions": "3",
	}})
	sink := connecttest.Worker(t, broker.Addr, map[string]map[string]string{"out": {
		"connector.class": "sql", "url": "mysql://root@" + s.Addr + "/copy", "topics.regex": `p\..*`, "table.name.format": "${table}",
	}})
	equal := func() error { return s.compare(db.name, "copy") }
	victims := []*connecttest.Process{source, s.Process, sink}
	rounds := 1
	if testkit.Long() {
		rounds = 15
	}
	for range rounds {
		connecttest.Await(t, "an equal copy", equal)
		ctx, stop := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for _, l := range loads {
			wg.Go(func() {
				for pace := time.Tick(10 * time.Millisecond); ctx.Err() == nil; <-pace {
					l.step()
				}
			})
		}
		for _, i := range append(random.Perm(len(victims)), 0) {
			<-time.After(time.Duration(random.IntN(900)) * time.Millisecond)
			victims[i].Kill()
			victims[i].Start()
		}
		stop()
		wg.Wait()
		loads[0].steps(20)
	}
	connecttest.Await(t, "an equal copy", equal)
}

// compare returns the difference of two databases. A table that is missing equals an empty one.
func (s *server) compare(original, copied string) error {
	want, err1 := s.dump(original)
	got, err2 := s.dump(copied)
	if delete(got, "millrace_offsets"); err1 != nil || err2 != nil {
		return errors.Join(err1, err2)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		return fmt.Errorf("tables %v (-original +copy):\n%.5000s", slices.Sorted(maps.Keys(want)), diff)
	}
	return nil
}

// dump returns the sorted rows of each table, as the server spells them.
func (s *server) dump(database string) (map[string][]string, error) {
	columns, err := s.strings("SELECT CONCAT_WS(' ', TABLE_NAME, COLUMN_NAME, DATA_TYPE, CHARACTER_SET_NAME) FROM information_schema.COLUMNS " +
		"WHERE TABLE_SCHEMA = '" + database + "'")
	values := map[string][]string{}
	for _, column := range columns {
		words := strings.Fields(column)
		value := "`" + words[1] + "`"
		if words[2] == "float" {
			value += " * 1e0"
		} else if len(words) > 3 {
			value = "CONVERT(" + value + " USING utf8mb4)"
		}
		values[words[0]] = append(values[words[0]], fmt.Sprintf("' %s=', IFNULL(CRC32(CONCAT(%s)), 'NULL')", words[1], value))
	}
	tables := map[string][]string{}
	for table, list := range values {
		rows, failed := s.strings("SELECT CONCAT(" + strings.Join(list, ", ") + ") FROM " + database + "." + table)
		if err = errors.Join(err, failed); len(rows) > 0 {
			tables[table] = rows
		}
	}
	return tables, err
}

// strings returns the sorted result of a query of one column.
func (s *server) strings(query string) (all []string, err error) {
	var rows *sql.Rows
	if rows, err = s.db.Query(query); err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var one string
		if err := rows.Scan(&one); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
	slices.Sort(all)
	return all, rows.Err()
}
