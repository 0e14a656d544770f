// SPDX-License-Identifier: Apache-2.0

package postgres_test

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/connect/change"
)

const ownTypes = `CREATE TYPE mood AS ENUM ('sad', 'very "glad"'); CREATE TYPE pair AS (n int, at timestamptz);
CREATE DOMAIN price AS numeric(8,2); CREATE DOMAIN cheap AS price CHECK (VALUE < 10);`

// samples are a type, a value in SQL, and that value in JSON.
var samples = [][3]string{
	{"bool", "true", "true"},
	{"bool", "false", "false"},
	{"smallint", "-32768", "-32768"},
	{"bigint", "9223372036854775807", "9223372036854775807"},
	{"oid", "4294967295", "4294967295"},
	{"real", "'3.4028235e38'", "3.4028235e+38"},
	{"real", "'NaN'", `"NaN"`},
	{"float8", "'0.30000000000000004'", "0.30000000000000004"},
	{"float8", "'-0'", "-0"},
	{"float8", "'-Infinity'", `"-Infinity"`},
	{"numeric", "123456789012345678901234567890.1230", "123456789012345678901234567890.1230"},
	{"numeric", "'NaN'", `"NaN"`},
	{"cheap", "1.5", "1.50"},
	{"money", "-1234567.05", "-1234567.05"},
	{"text", `E'"\\\n\x01 \U0001F600'`, `"\"\\\n\u0001 ` + "\U0001F600" + `"`},
	{"text", "''", `""`},
	{"char(3)", "'a'", `"a  "`},
	{"varchar(9)", "'null'", `"null"`},
	{`"char"`, "'x'", `"x"`},
	{"name", "'n'", `"n"`},
	{"bytea", `'\x00ff5c'`, `"AP9c"`},
	{"bytea", "''", `""`},
	{"json", `'{"a": 1, "a": 2}'`, `"{\"a\": 1, \"a\": 2}"`},
	{"jsonb", "'null'", `"null"`},
	{"jsonpath", "'$.a'", `"$.\"a\""`},
	{"xml", "'<a/>'", `"<a/>"`},
	{"date", "'2024-02-01'", `"2024-02-01"`},
	{"date", "'0044-03-15 BC'", `"0044-03-15 BC"`},
	{"date", "'infinity'", `"infinity"`},
	{"time", "'24:00'", `"24:00:00"`},
	{"timetz", "'01:02:03.5+05:30'", `"01:02:03.5+05:30"`},
	{"timestamp", "'2024-02-01 23:59:59.123456'", `"2024-02-01T23:59:59.123456"`},
	{"timestamp", "'12345-01-02 00:00'", `"12345-01-02 00:00:00"`},
	{"timestamptz(3)", "'2024-02-01 01:00+02'", `"2024-01-31T23:00:00Z"`},
	{"timestamptz", "'0044-03-15 12:00+00 BC'", `"0044-03-15 12:00:00+00 BC"`},
	{"timestamptz", "'-infinity'", `"-infinity"`},
	{"interval", "'P1Y2M-3DT4H0.5S'", `"P1Y2M-3DT4H0.5S"`},
	{"uuid", "'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'", `"a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"`},
	{"bit(3)", "'010'", `"010"`},
	{"varbit", "''", `""`},
	{"inet", "'2001:db8::1/64'", `"2001:db8::1/64"`},
	{"cidr", "'192.0.2.0/24'", `"192.0.2.0/24"`},
	{"macaddr", "'08002b010203'", `"08:00:2b:01:02:03"`},
	{"macaddr8", "'08002b0102030405'", `"08:00:2b:01:02:03:04:05"`},
	{"point", "'0.1,2'", `"(0.1,2)"`},
	{"line", "'{1,2,3}'", `"{1,2,3}"`},
	{"lseg", "'0,0,1,1'", `"[(0,0),(1,1)]"`},
	{"box", "'0,0,1,1'", `"(1,1),(0,0)"`},
	{"path", "'[(0,0),(1,1)]'", `"[(0,0),(1,1)]"`},
	{"polygon", "'0,0,1,1,1,0'", `"((0,0),(1,1),(1,0))"`},
	{"circle", "'0,0,1'", `"<(0,0),1>"`},
	{"tsvector", "'a:1 b'", `"'a':1 'b'"`},
	{"tsquery", "'a | b'", `"'a' | 'b'"`},
	{"pg_lsn", "'1/A'", `"1/A"`},
	{"txid_snapshot", "'1:5:3'", `"1:5:3"`},
	{"regtype", "'int'", `"integer"`},
	{"int[]", "'[0:1][1:1]={{1},{NULL}}'", `"[0:1][1:1]={{1},{NULL}}"`},
	{"text[]", `ARRAY['a,b', 'NULL', '']`, `"{\"a,b\",\"NULL\",\"\"}"`},
	{"bytea[]", `ARRAY['\x01'::bytea]`, `"{\"\\\\x01\"}"`},
	{"int4range", "'empty'", `"empty"`},
	{"numrange", "'(,1.50]'", `"(,1.50]"`},
	{"daterange", "'[2024-02-01,2024-02-02]'", `"[2024-02-01,2024-02-03)"`},
	{"tstzrange", "'[2024-02-01 00:00+01,)'", `"[\"2024-01-31 23:00:00+00\",)"`},
	{"mood", `'very "glad"'`, `"very \"glad\""`},
	{"mood[]", "'{sad}'", `"{sad}"`},
	{"pair", "ROW(1, '2024-02-01 00:00+00')", `"(1,\"2024-02-01 00:00:00+00\")"`},
}

// sampleTable returns the columns of a table with all samples, and their values.
func sampleTable() (columns, values string) {
	var c, v []string
	for i, sample := range samples {
		c, v = append(c, fmt.Sprintf("c%d %s", i, sample[0])), append(v, sample[1])
	}
	return strings.Join(c, ", "), strings.Join(v, ", ")
}

// oddSettings change how a server writes values.
var oddSettings = []string{"DateStyle=SQL,DMY", "TimeZone=Asia/Kathmandu", "IntervalStyle=sql_standard", "bytea_output=escape", "extra_float_digits=-5"}

func eachTypeIsTheSame(s *scene) {
	columns, values := sampleTable()
	insert := "INSERT INTO every VALUES (" + values + "); INSERT INTO every DEFAULT VALUES"
	s.sql("CREATE TABLE every (" + columns + ");" + insert)
	s.sql("ALTER DATABASE " + s.source.Prefix + " SET client_encoding = LATIN1")
	s.url += "&client_encoding=UTF8"
	s.start()
	s.ops("every", "trr")
	s.sql(insert)
	s.ops("every", "trrcc")
	events, _ := s.events("every")
	for n, e := range events[1:] {
		row := parse(e.After)
		for i, sample := range samples {
			want := []string{sample[2], "null"}[n%2]
			if got := string(row[fmt.Sprint("c", i)]); got != want {
				s.Errorf("%s: %s %s = %s, want %s", e.Op, sample[0], sample[1], got, want)
			}
		}
		if got, want := e.Columns[12], (change.Column{Name: "c12", Type: change.Decimal, Native: "numeric(8,2)"}); got != want {
			s.Errorf("%s: the column of a domain = %v, want %v", e.Op, got, want)
		}
	}
}
