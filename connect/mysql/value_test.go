// SPDX-License-Identifier: Apache-2.0

package mysql_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/connect/change"
)

// A sample is a type, and pairs of a value in SQL and in JSON.
type sample struct {
	native string
	values []string
}

func samples(mariaDB bool) []sample {
	all := []sample{
		{"tinyint", []string{"-128", "-128", "127", "127"}},
		{"tinyint unsigned", []string{"255", "255"}},
		{"bool", []string{"true", "1", "7", "7"}},
		{"smallint unsigned", []string{"65535", "65535"}},
		{"year", []string{"2155", "2155", "0", "0"}},
		{"mediumint", []string{"-8388608", "-8388608"}},
		{"mediumint unsigned", []string{"16777215", "16777215"}},
		{"int(10) unsigned zerofill", []string{"4294967295", "4294967295", "8", "8"}},
		{"bigint", []string{"-9223372036854775808", "-9223372036854775808"}},
		{"bigint unsigned", []string{"18446744073709551615", "18446744073709551615"}},
		{"bit(1)", []string{"1", "1", "0", "0"}},
		{"bit(64)", []string{"0xFFFFFFFFFFFFFFFE", "18446744073709551614"}},
		{"decimal(65,30)", []string{"-" + nines, "-" + nines, "0", "0." + strings.Repeat("0", 30)}},
		{"decimal(8,2) unsigned zerofill", []string{"1.5", "1.50"}},
		{"decimal(3,0)", []string{"-7", "-7"}},
		{"float", []string{"0.1", "0.1", "1.2345678", "1.2345678", "-3.4e38", "-3.4e+38"}},
		{"float(7,2)", []string{"12345.67", "12345.67"}},
		{"double", []string{"0.30000000000000004", "0.30000000000000004", "1.7976931348623157e308", "1.7976931348623157e+308", "5e-324", "5e-324"}},
		{"date", []string{"'2024-02-29'", `"2024-02-29"`, "'0000-00-00'", `"0000-00-00"`, "'2024-00-00'", `"2024-00-00"`}},
		{"time", []string{"'-838:59:59'", `"-838:59:59"`, "'00:00:00'", `"00:00:00"`}},
		{"time(1)", []string{"'-00:00:00.1'", `"-00:00:00.1"`, "'00:00:00'", `"00:00:00.0"`}},
		{"time(4)", []string{"'-01:02:03.0405'", `"-01:02:03.0405"`}},
		{"time(6)", []string{"'-00:00:01.000001'", `"-00:00:01.000001"`, "'23:59:59'", `"23:59:59.000000"`}},
		{"datetime", []string{"'9999-12-31 23:59:59'", `"9999-12-31T23:59:59"`, "0", `"0000-00-00 00:00:00"`}},
		{"datetime(3)", []string{"'1000-01-01 00:00:00.01'", `"1000-01-01T00:00:00.010"`, "0", `"0000-00-00 00:00:00.000"`}},
		{"timestamp null", []string{"'2024-03-01 01:30:00'", `"2024-02-29T23:30:00Z"`, "0", `"0000-00-00 00:00:00"`}},
		{"timestamp(6) null", []string{"'2038-01-19 05:14:07.999999'", `"2038-01-19T03:14:07.999999Z"`}},
		{"char(100)", []string{"'a 😀  '", `"a 😀"`, "''", `""`}},
		{"varchar(300)", []string{`'"\\\0\n  '`, `"\"\\\u0000\n  "`}},
		{"varchar(9) charset latin1", []string{"'Grüße €'", `"Grüße €"`, "X'81'", "\"\u0081\""}},
		{"tinytext charset cp1251", []string{"'Жук'", `"Жук"`}},
		{"text charset sjis", []string{"'ｱ表a'", `"ｱ表a"`}},
		{"mediumtext charset gbk", []string{"'中a文'", `"中a文"`}},
		{"varchar(9) charset ujis", []string{"'ｱé語'", `"ｱé語"`}},
		{"char(4) charset ucs2", []string{"'aĠ '", `"aĠ"`}},
		{"varchar(4) charset utf16", []string{"'a😀'", `"a😀"`}},
		{"varchar(4) charset utf16le", []string{"'😀a'", `"😀a"`}},
		{"char(4) charset utf32", []string{"'a😀'", `"a😀"`}},
		{"longtext", []string{"REPEAT('é', 40000)", `"` + strings.Repeat("é", 40000) + `"`}},
		{"binary(4)", []string{"X'FF20'", `"/yAAAA=="`, "''", `"AAAAAA=="`}},
		{"varbinary(4)", []string{"X'FF00'", `"/wA="`, "''", `""`}},
		{"blob", []string{"X'00FF'", `"AP8="`}},
		{`enum('a','it''s','b\\c,)','é') charset latin1`, []string{"2", `"it's"`, "3", `"b\\c,)"`, "4", `"é"`}},
		{"set('x','y','z')", []string{"'z,x'", `"x,z"`, "''", `""`}},
		{"point", []string{"POINT(1, 2)", `"AAAAAAEBAAAAAAAAAAAA8D8AAAAAAAAAQA=="`}},
		{"geometry", []string{"POINT(1, 2)", `"AAAAAAEBAAAAAAAAAAAA8D8AAAAAAAAAQA=="`}},
		{"json", []string{"'null'", `"null"`, `'{"a":["<é\\n",1.0,18446744073709551615,0.00001,1e+300,1234567.5]}'`, `"{\"a\":[\"<é\\n\",1.0,18446744073709551615,0.00001,1e+300,1234567.5]}"`}},
	}
	if !mariaDB {
		return all
	}
	return append(all,
		sample{"uuid", []string{"'123e4567-e89b-12d3-a456-426614174000'", `"123e4567-e89b-12d3-a456-426614174000"`, "'f47ac10b-58cc-4372-a567-0e02b2c30000'", `"f47ac10b-58cc-4372-a567-0e02b2c30000"`}},
		sample{"inet6", []string{"'2001:db8::'", `"2001:db8::"`, "'::ffff:192.0.2.1'", `"::ffff:192.0.2.1"`}},
		sample{"inet4", []string{"'192.0.2.0'", `"192.0.2.0"`}},
		sample{"timestamp(1) null", []string{"'1970-01-01 02:00:00.5'", `"1970-01-01T00:00:00.5Z"`}},
	)
}

const nines = "99999999999999999999999999999999999.999999999999999999999999999999"

// sampleColumns returns the definitions of columns c0, c1 and so on.
func sampleColumns(all []sample) string {
	var columns []string
	for i, s := range all {
		columns = append(columns, fmt.Sprintf("c%d %s", i, s.native))
	}
	return strings.Join(columns, ", ")
}

// sampleRow returns value n of each type, or NULL.
func sampleRow(all []sample, n int) (sql string, want []string) {
	var values []string
	for _, s := range all {
		pair := []string{"NULL", "null"}
		if 2*n < len(s.values) {
			pair = s.values[2*n:]
		}
		values, want = append(values, pair[0]), append(want, pair[1])
	}
	return strings.Join(values, ", "), want
}

func TestEveryTypeIsTheSameInSnapshotsAndChanges(t *testing.T) {
	s := shared(t)
	all := samples(s.MariaDB)
	insert := func(db *session, table string) {
		for n := range 4 {
			row, _ := sampleRow(all, n)
			db.exec(fmt.Sprintf("INSERT INTO %s VALUES (%d, %s)", table, n, row))
		}
	}
	check := func(r *replica, op change.Op) {
		t.Helper()
		n := 0
		for _, e := range r.catchUp().events {
			if e.Op != op {
				continue
			}
			var row map[string]json.RawMessage
			if err := json.Unmarshal(e.After, &row); err != nil {
				t.Fatal(err)
			}
			_, want := sampleRow(all, n)
			for i, one := range all {
				if got := string(row[fmt.Sprint("c", i)]); got != want[i] {
					t.Errorf("%s in %q of %s = %.200s, want %.200s", one.native, op, e.Source.Table, got, want[i])
				}
			}
			n++
		}
		if r.events = nil; n != 4 {
			t.Errorf("%d events %q, want 4\n%s", n, op, &r.log)
		}
	}
	db, r := s.database(t)
	db.exec("SET time_zone = '+02:00'", "CREATE TABLE t (id int PRIMARY KEY, "+sampleColumns(all)+")")
	r.catchUp()
	insert(db, "t")
	check(r, change.Create)
	check(s.replica(t, db.name), change.Read)

	// The server's definition is not that of the rows any more, so it comes from their table map.
	s.set(t, "binlog_row_metadata", "FULL")
	r.source.SchemaChange = "ignore"
	db.exec("CREATE TABLE u LIKE t")
	insert(db, "u")
	db.exec("ALTER TABLE u DROP c1, ADD more int FIRST")
	check(r, change.Create)
}

func TestLabelsThatTheServerCannotListComeFromTheLog(t *testing.T) {
	s := shared(t)
	s.set(t, "binlog_row_metadata", "FULL")
	db, r := s.database(t)
	db.exec("CREATE TABLE t (e enum('a', '😀'), v varchar(9) DEFAULT '?')", "INSERT INTO t (e) VALUES (2)")
	r.tells("t t e v", "r t {e:😀,v:?}")
	db.exec("DELETE FROM t")
	r.tells("d t {e:😀,v:?}")
}

func TestGeneratedAndHiddenColumnsNeedNoSnapshot(t *testing.T) {
	s := shared(t)
	db, r := s.database(t)
	db.exec("CREATE TABLE t (a int, b int INVISIBLE DEFAULT 7, v int AS (a + 1) VIRTUAL, s int AS (a + 2) STORED, x text)")
	r.tells("t t a b v s x")
	index := "ALTER TABLE t ADD INDEX ((a * 2))"
	if s.MariaDB {
		index = "ALTER TABLE t ADD UNIQUE (x)"
	}
	db.exec(index, "INSERT INTO t (a, x) VALUES (1, 'x')", "UPDATE t SET x = 'y'", "DELETE FROM t")
	r.tells("c t {a:1,b:7,v:2,s:3,x:x}", "u t {a:1,b:7,v:2,s:3,x:x} {a:1,b:7,v:2,s:3,x:y}", "d t {a:1,b:7,v:2,s:3,x:y}")
}
