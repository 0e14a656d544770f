// SPDX-License-Identifier: Apache-2.0

package sqltest

// Values returns the cases for values that must keep their meaning in every database.
func Values() []Case {
	return []Case{
		{"a date that needs a guess is rejected", func(s *Scene) {
			s.Exec("CREATE TABLE @ (id INTEGER, day DATE, at TIMESTAMP NULL, clock TIME)")
			s.Put(`{"day":"04.03.2024"}`, `{"day":"04.03.24"}`, `{"day":"04-03-24"}`, `{"day":"04032024"}`, `{"day":"today"}`,
				`{"at":"3/4/2024 10:00"}`, `{"at":"now"}`, `{"clock":"now"}`, `{"clock":"1112"}`,
				new(Source).Columns("day text").Create(`{"day":"04.03.2024"}`),
				`{"id":1,"day":"2024-03-04","at":"2024-03-04 23:30:00","clock":"23:30:00"}`, `{"id":2,"day":""}`)
			const iso = "ISO 8601"
			s.Rejected(iso, iso, iso, iso, iso, iso, iso, iso, iso, iso)
			s.Gives("SELECT id FROM @ WHERE day = '2024-03-04' AND at = '2024-03-04 23:30:00' AND clock = '23:30:00' OR day IS NULL", "1", "2")
		}},
		{"decimals compare as numbers", func(s *Scene) {
			src := new(Source).Columns("*id int", "rate decimal")
			s.Put(src.Create(`{"id":1,"rate":0.5}`), src.Create(`{"id":2,"rate":0.33333333333333333333}`), src.Create(`{"id":3,"rate":7}`))
			s.Gives("SELECT id FROM @ WHERE rate > 2", "3")
			s.Gives("SELECT id FROM @ WHERE rate < 0.4", "2")
			s.Put(src.Update("", `{"id":3,"rate":7.00000000000000000001}`), src.Update("", `{"id":2,"rate":0.25}`))
			s.Has("id|rate", "1|0.5", "2|0.25", "3|7.00000000000000000001")
		}},
		{"a snapshot of a table without a key keeps all digits", func(s *Scene) {
			src := new(Source).Columns("rate decimal")
			s.Put(src.Create(`{"rate":1}`), src.Begin(), src.Read(`{"rate":2}`))
			s.Put(src.Read(`{"rate":0.33333333333333333333}`), src.End())
			s.Has("rate", "2", "0.33333333333333333333")
		}},
		{"keys differ by their last digit", func(s *Scene) {
			s.Put(`{"k":100000000000000000001} => 1`, `{"k":100000000000000000002} => 2`)
			s.Put(`{"k":100000000000000000001} =>`)
			s.Has("k|value", "100000000000000000002|2")
		}},
		{"a column that was inferred from an exponent rounds nothing", func(s *Scene) {
			s.Put(`{"x":1e3}`)
			s.Put(`{"x":9007199254740993}`, `{"x":0.33333333333333333333}`, `{"x":1e-400}`, `{"x":0.10000000000000001}`)
			s.Has("x", "1000", "0.1")
			s.Rejected("would lose digits", "would lose digits", "would lose digits")
		}},
		{"the user's column of doubles rounds only fractions", func(s *Scene) {
			s.Exec("CREATE TABLE @ (x DOUBLE PRECISION)")
			s.Put(`{"x":9007199254740993}`, `{"x":0.33333333333333333333}`)
			s.Has("x", "0.3333333333333333")
			s.Rejected("would lose digits")
		}},
	}
}

// Types returns the cases for databases that have decimals with a fixed scale, and dates without a time.
func Types() []Case {
	return []Case{
		{"a decimal is not rounded", func(s *Scene) {
			s.Exec("CREATE TABLE @ (d DECIMAL(12,2))")
			s.Put(`{"d":1.005}`, `{"d":6.626e-34}`, `{"d":" 1.234"}`, `{"d":1.2500}`, `{"d":1.234e1}`, `{"d":100e-4}`, `{"d":0e-9}`)
			s.Has("d", "1.25", "12.34", "0.01", "0")
			s.Rejected("rounded to 2", "rounded to 2", "rounded to 2")
		}},
		{"neither a zone nor a time of day is dropped", func(s *Scene) {
			s.Exec("CREATE TABLE @ (day DATE, at TIMESTAMP NULL, clock TIME)")
			s.Put(`{"at":"2024-03-05 01:30:00+02"}`, `{"at":"2024-03-05T01:30+0200"}`, `{"at":"20240304T233000Z"}`,
				`{"day":"2024-03-04T00:00:00Z"}`, `{"day":"20240304"}`, `{"clock":"23:30:00Z"}`,
				`{"day":"2024-03-04T23:30:00-05:00"}`, `{"clock":"23:30:00+02:00"}`)
			s.Rejected("lose its time of day", "lose its zone")
			s.Gives("SELECT COUNT(*) FROM @ WHERE at = '2024-03-04 23:30:00' OR day = '2024-03-04' OR clock = '23:30:00'", "6")
		}},
	}
}
