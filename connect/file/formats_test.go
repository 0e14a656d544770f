// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"bytes"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
	"github.com/millrace/millrace/connect/internal/sourcefile"
	"github.com/millrace/millrace/internal/encoding/formats"
	"github.com/millrace/millrace/internal/testkit"
)

func encoded(e encoding.Encoding, text string) string { return must(e.NewEncoder().String(text)) }

func zipped(text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	must(w.Write([]byte(text)))
	check(w.Close())
	return out.String()
}

var (
	utf16     = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)
	bareUTF16 = unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
)

func TestFilesAsPeopleSaveThemReadLikeACleanOne(t *testing.T) {
	const (
		clean = "id,name,price\n1,Müller,2.50\n2,Zoë,12\n"
		one   = `{"id":1,"name":"Müller","price":2.50}`
		two   = `{"id":2,"name":"Zoë","price":12}`
	)
	swap := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(clean) }
	for name, text := range map[string]string{
		"clean.csv":                   clean,
		"CAPITALS [1].CSV":            clean,
		"mark.csv":                    "\ufeff" + clean,
		"utf-16.csv":                  encoded(utf16, swap(",", "\t", "\n", "\r\n")),
		"zipped.csv.1.gz":             zipped(encoded(utf16, clean)),
		"crlf.csv":                    swap("\n", "\r\n"),
		"cr.csv":                      swap("\n", "\r"),
		"blank lines.csv":             "\n" + swap("\n", "\n \n") + ",,\n\x1a",
		"no last line end.csv":        strings.TrimSpace(clean),
		"title.csv":                   "Orders of May\n\n" + clean,
		"title from excel.csv":        "Orders of May,,\n" + clean,
		"details of the export.csv":   "Exported,2024-05-01\nBy,ann\n\n" + clean,
		"sep.csv":                     "sep=;\r\n" + swap(",", ";"),
		"decimal commas.csv":          swap(",", ";", ".", ","),
		"bars.csv":                    swap(",", "|"),
		"spaces.csv":                  swap(",", " , "),
		"empty last column.csv":       swap("\n", ",\n"),
		"two files joined.csv":        swap("2.50\n", "2.50\n\ufeffid,name,price\n"),
		"clean.jsonl":                 one + "\n" + two + "\n",
		"windows.ndjson":              encoded(utf16, one+"\r\n\r\n"+two),
		"lines.json":                  one + "\n" + two,
		"array.json":                  "[" + one + "," + two + "]",
		"array under the wrong.jsonl": "[\n  " + strings.ReplaceAll(one, ",", ",\n    ") + ",\n  " + two + ",\n]\n",
		"output of jq.json":           strings.NewReplacer("{", "{\n ", "}", "\n}\n").Replace(one + two),
	} {
		t.Run(name, func(t *testing.T) {
			s := newScene(t, file.Source{Path: name})
			s.write(name, text)
			s.expect(one, two)
			s.expect()
		})
	}
}

func TestCellsKeepTheirMeaning(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		options    file.Reading
		want       string
	}{
		{
			name: "codes are text",
			text: "zip,phone,id,part\n90210,+4930,1234567890123456789012,12E3\n01234,4940,1,7\n",
			want: `{"zip":"90210","phone":"+4930","id":"1234567890123456789012","part":"12E3"} {"zip":"01234","phone":"4940","id":"1","part":"7"}`,
		},
		{
			name: "numbers keep their digits", text: "a,b,c\n9007199254740993,-0.10000000000000000000001,1.5E+9\n",
			want: `{"a":9007199254740993,"b":-0.10000000000000000000001,"c":1.5E+9}`,
		},
		{name: "dates stay as written", text: "a,b\n01/02/2024,1.2.2024\n", want: `{"a":"01/02/2024","b":"1.2.2024"}`},
		{name: "a mark before three digits is doubtful", text: "a;b\n1.234;1,234\n", want: `{"a":"1.234","b":"1,234"}`},
		{name: "another cell settles it", text: "a;b\n1.234;1,234\n0.5;2,5\n", want: `{"a":1.234,"b":1.234} {"a":0.5,"b":2.5}`},
		{
			name: "or the option", text: "a;b;c\n1.234;1\u00a0234,5;1.23\n", options: file.Reading{Decimal: "comma"},
			want: `{"a":1234,"b":1234.5,"c":"1.23"}`,
		},
		{name: "a list is no decimal comma", text: "a,b\n\"1,2\",x\n", want: `{"a":"1,2","b":"x"}`},
		{name: "one column with decimal commas", text: "a\n1,5\n7,5\n", options: file.Reading{Separator: ";"}, want: `{"a":1.5} {"a":7.5}`},
		{name: "booleans and nulls", text: "a,b,c\nTRUE,,\"\"\nfalse,1,x\n", want: `{"a":true,"b":null,"c":""} {"a":false,"b":1,"c":"x"}`},
		{name: "words for null", text: "a,b\nn/a,x\n1,n/a\n", options: file.Reading{Null: []string{"n/a"}}, want: `{"a":null,"b":"x"} {"a":1,"b":null}`},
		{name: "columns that stay text", text: "a,b\n1,2\n", options: file.Reading{Text: []string{"b"}}, want: `{"a":1,"b":"2"}`},
		{name: "quotes", text: "a,b\n\" x,\"\"y\"\"\r\n\nz\",5\" nail\n", want: `{"a":" x,\"y\"\r\n\nz","b":"5\" nail"}`},
		{name: "names twice or missing", text: ",a,A,a_2\nw,x,y,z\n", want: `{"column_1":"w","a":"x","A_3":"y","a_2":"z"}`},
		{name: "a title directly above two columns", text: "May\na,b\n1,x\n", want: `{"a":1,"b":"x"}`},
		{name: "no header", text: "1,x\n", options: file.Reading{Columns: []string{"a", "b"}}, want: `{"a":1,"b":"x"}`},
		{name: "years as names", text: "land,2023\nNO,5\n", options: file.Reading{HeaderLine: 1}, want: `{"land":"NO","2023":5}`},
		{name: "a series of years as names", text: "land,2019,2020,2021\nNO,5,2000,7\n", want: `{"land":"NO","2019":5,"2020":2000,"2021":7}`},
		{name: "months as names, the latest first", text: "land,2024-02,2024-01\nNO,5,6\n", want: `{"land":"NO","2024-02":5,"2024-01":6}`},
		{
			name: "counted columns", text: "team,0,1,2,3,4,5,6,7,8,9\nA,5,5,5,5,5,5,5,5,5,5\n",
			want: `{"team":"A","0":5,"1":5,"2":5,"3":5,"4":5,"5":5,"6":5,"7":5,"8":5,"9":5}`,
		},
		{
			name: "a narrow header in padded rows", text: "Report,,,,,,,\n,,,,,,,\nMajor,Minor,,,,,,\n,,,,,,,\n11-00,,Chiefs,,,,,\n,11-10,Top,,,,,\n",
			want: `{"Major":"11-00","Minor":null,"column_3":"Chiefs"} {"Major":null,"Minor":"11-10","column_3":"Top"}`,
		},
		{name: "quoted cells are text", text: "s,b,n\n\"1.1\",\"true\",1\n\"1.10\",\"false\",2\n", want: `{"s":"1.1","b":"true","n":1} {"s":"1.10","b":"false","n":2}`},
		{name: "unless the option says otherwise", text: "\"a\",\"b\"\n\"1.5\",\"x\"\n", options: file.Reading{QuotedNumbers: true}, want: `{"a":1.5,"b":"x"}`},
		{name: "or the separator needs the quotes", text: "a,b\n\"1,234.5\",x\n7,y\n", options: file.Reading{Decimal: "point"}, want: `{"a":1234.5,"b":"x"} {"a":7,"b":"y"}`},
		{name: "keys stay apart", text: "s,n\n1.1,1.1\n1.10,1.10\n", options: file.Reading{Key: []string{"s"}}, want: `{"s":"1.1"}={"s":"1.1","n":1.1} {"s":"1.10"}={"s":"1.10","n":1.10}`},
		{name: "lists are text", text: "l;kg;eur\n3,4;3,4;2,50\n10,12;12,5;3,75\n", want: `{"l":"3,4","kg":3.4,"eur":2.50} {"l":"10,12","kg":12.5,"eur":3.75}`},
		{name: "the header as data", text: "a,b\nx,y\na,b\n", options: file.Reading{Repeats: "keep"}, want: `{"a":"x","b":"y"} {"a":"a","b":"b"}`},
		{name: "the header again", text: "a,b\nx,y\na,b\n", options: file.Reading{Repeats: "skip"}, want: `{"a":"x","b":"y"}`},
		{name: "short rows", text: "a,b,c\n1\n2,x,y\n3\n", options: file.Reading{ShortRows: true}, want: `{"a":1,"b":null,"c":null} {"a":2,"b":"x","c":"y"} {"a":3,"b":null,"c":null}`},
		{name: "a named encoding", text: encoded(japanese.ShiftJIS, "名|b\nポ表|1\n"), options: file.Reading{Encoding: "shift_jis"}, want: `{"名":"ポ表","b":1}`},
		{name: "Windows-1250", text: encoded(charmap.Windows1250, "a,b\nŁódź,1\n"), options: file.Reading{Encoding: "windows-1250"}, want: `{"a":"Łódź","b":1}`},
		{name: "UTF-16 without a mark", text: encoded(bareUTF16, "a,b\nü,1\n"), options: file.Reading{Encoding: "utf-16be"}, want: `{"a":"ü","b":1}`},
		{name: "a mark overrides the encoding", text: encoded(utf16, "a,b\nü,1\n"), options: file.Reading{Encoding: "windows-1250"}, want: `{"a":"ü","b":1}`},
		{name: "a key", text: "a,b,c\n1,x,y\n", options: file.Reading{Key: []string{"b", "a"}}, want: `{"b":"x","a":1}={"a":1,"b":"x","c":"y"}`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newScene(t, file.Source{Path: "a.csv", Reading: tt.options})
			s.write("a.csv", tt.text)
			if got, err := s.run(); err != nil || strings.Join(got, " ") != tt.want {
				t.Errorf("%q = %s, %v, want %s", tt.text, got, err, tt.want)
			}
		})
	}
}

func TestWhatCannotBeReadIsAnErrorWithFileLineAndCause(t *testing.T) {
	for _, tt := range []struct{ name, text, key, want string }{
		{name: "a.csv", text: "a,b\n\"x\r\ny\",1\n\n1,2,3\n", want: "a.csv, line 5: it has 3 cells, but the header has 2"},
		{name: "a.csv", text: "a,b\r\n1,2\r\n3\r\n", want: "a.csv, line 3: it has only 1 of 2 cells"},
		{name: "a.csv", text: "a,b\n1,2,3\n4,5,6\n", want: "a.csv, line 2: it has 3 cells"},
		{name: "a.csv", text: "name\nSmith, J\nDoe, K\n", want: "a.csv, line 2: it has 2 cells, but the header has 1"},
		{name: "a.csv", text: "a,b\n1,\"x\n2,y\n", want: "a.csv, line 2: a quote is not closed"},
		{name: "a.csv", text: "a,b\n1,\"x\"y\"\n", want: "a.csv, line 2: text follows a closing quote"},
		{name: "a.csv", text: "1,ann\n2,bob\n", want: "a.csv, line 1: it looks like data"},
		{name: "a.csv", text: "Ann,1990,1995\nBob,1984,1980\n", want: "a.csv, line 1: it looks like data"},
		{name: "a.csv", text: "Ann,red\nBob,blue\nEve,red\n", want: "a.csv, line 1: it looks like data"},
		{name: "a.csv", text: "Ann,a@example.com\nBob,b@example.com\n", want: "a.csv, line 1: it looks like data"},
		{name: "a.csv", text: "name,,\nAnn,red,cat\nBob,blue,dog\n", want: "line 2: the column names may be here or in line 1: set csv.header.line"},
		{name: "a.csv", text: "name,,\nAnn,red,cat\n", want: "line 2: the column names may be here or in line 1: set csv.header.line"},
		{name: "a.csv", text: "a,b\nx,y\na,b\n", want: "a.csv, line 3: it equals the header: set csv.header.repeats"},
		{name: "a.csv", text: "Who,,What,\nid,name,n,price\n1,x,2,3\n", want: "a.csv, line 1: the column names may be here or in line 2"},
		{name: "a.csv", text: "Who,,What\nid,name,n\n1,x,2\n", want: "a.csv, line 1: the column names may be here or in line 2"},
		{name: "a.csv", text: "id,weight\n,kg\n1,2\n", want: "line 2 looks like units"},
		{name: "a.csv", text: "id,n\n1,2\n2,3\nTotal,5\n", want: `a.csv, line 4: column "id" has had numbers, and now "Total"`},
		{name: "a.csv", text: encoded(charmap.Windows1251, "a,b\n1,Привет\n"), want: "a.csv, line 2: it is not UTF-8"},
		{name: "a.csv", text: "a,b\n1,Zoë M\xfcller\n", want: "a.csv, line 2: it is not UTF-8"},
		{name: "a.csv", text: encoded(charmap.Windows1250, "a,b\n1,Łódź\n"), want: "a.csv, line 2: it is not UTF-8: set encoding"},
		{name: "a.jsonl", text: "{\"a\":\"M\xfcller\"}\n", want: "a.jsonl, line 1: it is not UTF-8: set encoding"},
		{name: "a.log", text: encoded(bareUTF16, "one\n"), want: "a.log: it is not UTF-8 text, since it has zero bytes: set encoding"},
		{name: "a.csv", text: "PK\x03\x04\x14\x00", want: "a.csv: it is a ZIP archive or an Excel workbook"},
		{name: "a.csv", text: "a,b\n1,2\n", key: "id", want: `key: there is no column "id", only ["a" "b"]`},
		{name: "a.csv", text: "a,b\n,2\n", key: "a", want: `a.csv, line 2: it has no value for the key "a"`},
		{name: "a.txt", text: "a,b\n1,2\n", key: "a", want: "set format to csv or jsonl"},
		{name: "a.gz", text: zipped("one\ntwo\n")[:25], want: "a.gz: its gzip is damaged or cut short"},
		{name: "a.jsonl", text: "{}\n\n{\"a\":NaN}\n", want: "a.jsonl, line 3: it is not JSON at byte 6"},
		{name: "a.json", text: "[\n{\n},\n{'a':1}]", want: "a.json, line 4: it is not JSON"},
		{name: "a.json", text: "[{},\n{}", want: "a.json, line 2: the array is not closed"},
	} {
		s := newScene(t, file.Source{Path: tt.name})
		if s.write(tt.name, tt.text); tt.key != "" {
			s.source.Key = []string{tt.key}
		}
		if _, err := s.run(); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%q: error %v, want %s", tt.text, err, tt.want)
		}
	}
}

func TestAColumnKeepsItsType(t *testing.T) {
	t.Run("when only its last cell is text", func(t *testing.T) {
		s := newScene(t, file.Source{Path: "a.csv"})
		s.write("a.csv", "zip,n\n"+strings.Repeat("10115,1\n", 70_000)+"01234,1\n")
		if got := must(s.run()); got[0] != `{"zip":"10115","n":1}` || len(got) != 70_001 {
			t.Errorf("%d records, the first is %s", len(got), got[0])
		}
	})
	t.Run("in later runs and later files", func(t *testing.T) {
		s := newScene(t, file.Source{Path: "."})
		s.write("a.csv", "zip,n\n01234,1\n")
		s.expect(`{"zip":"01234","n":1}`)
		s.write("b.csv", "zip,n\n10115,2\n")
		s.expect(`{"zip":"10115","n":2}`)
		s.append("a.csv", "20095,many\n")
		if _, err := s.run(); err == nil || !strings.Contains(err.Error(), "set csv.text=n") {
			t.Fatalf("error %v, want one that names the option", err)
		}
		s.source.Text = []string{"n"}
		s.expect(`{"zip":"20095","n":"many"}`)
	})
}

func TestOnlyDoubtfulChoicesAreWarnedOf(t *testing.T) {
	for text, want := range map[string]string{
		"zip,n\n10115,1\n01234,2\n24103,3\n":  "",
		"s,n\n\"1.1\",1\n":                    "",
		"name,age\nAnn,7\n":                   "",
		"apple,fruit\nred pepper,vegetable\n": `line=1 columns="[apple fruit]"`,
		"May\n\nid,n\n1,2\n":                  `line=3 columns="[id n]" skipped=1 title=May`,
		"Ann,Oslo\nBob,Rome\n":                `line=1 columns="[Ann Oslo]"`,
		"\"a\",\"b\"\n\"1\",\"x\"\n":          "csv.quoted.numbers=true",
		"a;b\n3,4;x\n":                        "csv.decimal=comma",
	} {
		s := newScene(t, file.Source{Path: "a.csv"})
		warnings := s.warnings()
		s.write("a.csv", text)
		must(s.run())
		if got := warnings.String(); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%q: warnings %q, want %q", text, got, want)
		}
	}
}

func TestLinesKeepStrayBytesAndMayBeLong(t *testing.T) {
	long := strings.Repeat("x", 3<<20)
	s := newScene(t, file.Source{Path: "app.log"})
	s.write("app.log", " a \n\xff\x81\x00\n"+long+"\r\n")
	s.expect(" a ", "\xff\x81\x00", long)
}

// refuser is an output whose transform fails.
type refuser struct{ connect.Output }

func (refuser) Send(connect.Record) error { return errors.New("refused") }

func TestAnErrorOfTheOutputGetsFileAndLine(t *testing.T) {
	s := newScene(t, file.Source{Path: "a.csv"})
	s.write("a.csv", "a,b\n\n1,2\n")
	if err := s.source.Read(t.Context(), s.task.Task, refuser{s.out}); err == nil || !strings.HasSuffix(err.Error(), "a.csv, line 3: refused") {
		t.Errorf("error %v, want one with file and line", err)
	}
}

// tally is an output that allocates nothing per record.
type tally struct {
	connect.Output
	keep           bool
	values         []string
	records, marks int
}

func (o *tally) Send(r connect.Record) error {
	if o.records++; o.keep {
		o.values = append(o.values, string(r.Value))
	}
	return nil
}
func (o *tally) Mark(connect.Part, any) error           { o.marks++; return nil }
func (*tally) Position(connect.Part, any) (bool, error) { return false, nil }
func (*tally) Commit() error                            { return nil }

func TestTheSourceNeitherAllocatesNorMarksPerRecord(t *testing.T) {
	const records = 20_000
	for name, line := range map[string]string{"a.log": "some line\n", "a.csv": "12.5,\"x \"\"y\"\"\"\n", "a.jsonl": `{"a": 1,"b":[2]}` + "\n"} {
		s := newScene(t, file.Source{Path: name})
		if name != "a.log" {
			s.source.Key = []string{"a"}
		}
		s.write(name, map[string]string{"a.csv": "a,b\n"}[name]+strings.Repeat(line, records))
		var out tally
		allocations := testing.AllocsPerRun(1, func() {
			out = tally{}
			check(s.source.Read(t.Context(), s.task.Task, &out))
		})
		if out.records != records || allocations > records/10 && !testkit.Race() || out.marks > 10 {
			t.Errorf("%s: %d records, %v allocations, %d marks", name, out.records, allocations, out.marks)
		}
	}
}

// read returns the values and the rejections of a text, from a position on.
func read(name, text string, growing bool, from formats.Position) ([]string, formats.Position, error) {
	out := tally{keep: true}
	task := &connect.Task{Log: slog.New(slog.DiscardHandler), Reject: func(_ connect.Record, cause error) error {
		out.values = append(out.values, "!"+cause.Error())
		return nil
	}}
	r := formats.NewReader(task.Log, formats.Of(formats.Auto, name), file.Reading{Text: []string{"*"}, Repeats: "keep", Separator: ",", HeaderLine: 1})
	if name == "auto.csv" {
		r = formats.NewReader(task.Log, formats.Auto, file.Reading{})
	}
	if err := r.Open(formats.File{Name: name, Content: strings.NewReader(text), Growing: growing}, from, true); err != nil {
		return nil, from, err
	}
	err := r.Send(background, sourcefile.Output(task, &out), func() error { return nil })
	return out.values, r.Position(), err
}

func FuzzAFileThatIsCutAnywhereGivesTheSameRecords(f *testing.F) {
	for _, text := range []string{
		"a,b\r\n\"x\r\n\"\"\",2\r\n\r\n3\r\n4,5", "[\r\n{\"a\":\"]\\\"\"},\r\n12 , [1],x]\r\n[2]", "{\"a\":1}\r\n\n{\"a\":2}\r{",
		"title\n\nx;y\n1,5;1.234\n", encoded(utf16, "a,b\n😀,ü\n1,2\n"), zipped("a,b\n1,2\n3,4"), "\ufeffa,b\n1,2\n",
	} {
		for cut := range len(text) {
			f.Add(text, uint(cut))
		}
	}
	f.Fuzz(func(t *testing.T, text string, cut uint) {
		for _, name := range []string{"a.log", "a.csv", "a.jsonl", "a.json", "auto.csv"} {
			want, _, err := read(name, text, false, formats.Position{})
			if _, ok := errors.AsType[*formats.FileError](err); err != nil && !ok {
				t.Fatalf("%s: %v", name, err)
			}
			for _, value := range want {
				if name != "a.log" && value[0] != '!' && !(json.Valid([]byte(value)) && utf8.ValidString(value)) {
					t.Fatalf("%s: %q is not JSON", name, value)
				}
			}
			at := int(cut % uint(len(text)+1))
			rejected := slices.ContainsFunc(want, func(v string) bool { return strings.HasPrefix(v, "!") })
			// The header's width and the encoding are told from the start, and a whole object does not wait.
			if err != nil || name == "auto.csv" || at < 4 || name == "a.jsonl" && rejected || name == "a.csv" && openHeader(text) {
				continue
			}
			first, position, err := read(name, text[:at], true, formats.Position{})
			if err != nil {
				continue
			}
			rest, _, err := read(name, text, false, position)
			if diff := cmp.Diff(want, append(first, rest...)); diff != "" || err != nil {
				t.Fatalf("%s, cut at %d: %v\n%s", name, at, err, diff)
			}
		}
	})
}

// openHeader reports whether the first line may end in columns without a name.
func openHeader(text string) bool {
	return !strings.Contains(text[:min(len(text), 8)], "a,b\r") && !strings.Contains(text[:min(len(text), 8)], "a,b\n")
}

func FuzzWrittenCellsAreReadBack(f *testing.F) {
	f.Add("plain", " a,\"b\"\n")
	f.Add("", "=1+1")
	f.Fuzz(func(t *testing.T, a, b string) {
		if !utf8.ValidString(a) || !utf8.ValidString(b) || strings.TrimSpace(strings.ReplaceAll(a+b, "\x1a", "")) == "" || strings.TrimPrefix(a, "\ufeff")+b == "ab" {
			return
		}
		w := formats.CSVWriter{Separator: ',', Formulas: true}
		want := map[string]string{"a": a, "b": b}
		object := must(json.Marshal(want))
		w.AddFields(object)
		text := string(must(w.AppendRow(w.AppendHeader(nil), object)))
		values, _, err := read("a.csv", text, false, formats.Position{})
		var got map[string]string
		if err != nil || len(values) != 1 || json.Unmarshal([]byte(values[0]), &got) != nil || !cmp.Equal(got, want) {
			t.Fatalf("%q is read as %q, %v", text, values, err)
		}
		rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
		if !strings.Contains(a+b, "\r") && (err != nil || fmt.Sprint(rows[1]) != fmt.Sprint([]string{a, b})) {
			t.Fatalf("encoding/csv reads %q as %q, %v", text, rows, err)
		}
	})
}

func TestWrongOptionsAreNamed(t *testing.T) {
	for want, value := range map[string]any{
		"path: it is required":  file.Source{},
		`encoding: "klingon"`:   file.Source{Path: "a", Reading: file.Reading{Encoding: "klingon"}},
		`csv.separator: "::"`:   file.Source{Path: "a", Reading: file.Reading{Separator: "::"}},
		"key: the format lines": file.Source{Path: "a", Format: "lines", Reading: file.Reading{Key: []string{"id"}}},
		"set format=parquet":    file.Sink{Path: filepath.Join("out", "a.parquet")},
	} {
		if _, err := connect.Complete(value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Complete(%+v) = %v, want %s", value, err, want)
		}
	}
}
