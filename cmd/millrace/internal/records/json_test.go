// SPDX-License-Identifier: Apache-2.0

package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/millrace/millrace/internal/testkit"
)

// readAll reads records as "key=value", with <null> for null.
func readAll(t *testing.T, in *input, text string) (string, error) {
	t.Helper()
	if err := in.check(); err != nil {
		t.Fatal(err)
	}
	rd := in.open(strings.NewReader(text))
	defer rd.close()
	show := func(b []byte) string {
		if b == nil {
			return "<null>"
		}
		return string(b)
	}
	var all []string
	for {
		r, err := rd.next(context.Background())
		if errors.Is(err, io.EOF) {
			return strings.Join(all, ","), nil
		}
		if err != nil {
			return strings.Join(all, ","), err
		}
		all = append(all, show(r.Key)+"="+show(r.Value))
	}
}

func TestRecordsAreReadFromJSON(t *testing.T) {
	for _, tt := range []struct{ name, in, want, fails string }{
		{"strings", `{"key":"k","value":"v\u00e9"}`, "k=vé", ""},
		{"nulls", `{"key":null,"value":null}`, "<null>=<null>", ""},
		{"a tombstone", `{"key":"k"}`, "k=<null>", ""},
		{"an object", `{"key":7,"value":{"id": "o1", "cents":3.10}}`, `7={"id": "o1", "cents":3.10}`, ""},
		{"a list, a word", `{"key":true,"value":[1,"a"]}`, `true=[1,"a"]`, ""},
		{"bytes", `{"key":"","value":null,"value_base64":"AAE="}`, "=\x00\x01", ""},
		{"half a surrogate pair", `{"value":"a\ud800b"}`, "<null>=a\ufffdb", ""},
		{"capitals", `{"Key":"k","VALUE":"v"}`, "k=v", ""},
		{"bytes only", `{"value_base64":"AAE="}`, "<null>=\x00\x01", ""},
		{"headers only", `{"headers":[{"name":"a","value":"b"}]}`, "<null>=<null>", ""},
		{"a time as text", `{"value":"v","timestamp":"noon"}`, "", "timestamp"},
		{"blank lines and a mark", "\ufeff{\"value\":\"a\"}\r\n\r\n  \n{\"value\":\"b\"}\r\n\n", "<null>=a,<null>=b", ""},
		{"an object of another kind", `{"id":"o1","cents":3}`, "", `line 1: not a record: unknown fields "cents", "id"`},
		{"one field too many", `{"key":"k","value":"v","vlaue":1}`, "", `unknown fields "vlaue"`},
		{"a header of another kind", `{"value":"v","headers":[{"key":"a"}]}`, "", `"key"`},
		{"nothing", `{}`, "", "neither a key nor a value"},
		{"a place only", `{"partition":1}`, "", "neither a key nor a value"},
		{"over several lines", "{\n\"value\": 1\n}", "", "each line"},
		{"two on a line", `{"value":"a"} {"value":"b"}`, "", "each line"},
		{"no object", `[1]`, "", "not a record"},
		{"null", `null`, "", "neither a key nor a value"},
		{"twice", `{"value":"v","value_base64":"AAE="}`, "", "twice"},
		{"another code page", "{\"value\":\"caf\xe9\"}", "", "not in UTF-8"},
	} {
		got, err := readAll(t, &input{kind: "json", partition: -1}, tt.in)
		if got != tt.want || (err == nil) != (tt.fails == "") || err != nil && !strings.Contains(err.Error(), tt.fails) {
			t.Errorf("%s: %q, %v; want %q, error %q", tt.name, got, err, tt.want, tt.fails)
		}
	}
}

func TestRecordsAreReadFromLines(t *testing.T) {
	for _, tt := range []struct {
		name, in  string
		how       input
		want, err string
	}{
		{"a mark and Windows' ends of lines", "\ufeffa:1\r\nb:2\r\n\r\n", input{keySeparator: ":"}, "a=1,b=2", ""},
		{"a blank line without keys is a record", "a\n\nb\n", input{}, "<null>=a,<null>=,<null>=b", ""},
		{"a tab is a separator, not blank", "\t\nk\tv\n\n", input{keySeparator: `\t`}, "=,k=v", ""},
		{"UTF-16", "\xff\xfea\x00:\x001\x00\r\x00\n\x00", input{keySeparator: ":"}, "a=1", ""},
		{"UTF-16 without a mark", "a\x00:\x001\x00\r\x00\n\x00", input{keySeparator: ":"}, "", "UTF-16"},
		{"old Mac ends of lines", "a:1\rb:2\r\rc:3", input{keySeparator: ":"}, "a=1,b=2,c=3", ""},
		{"a carriage return within a line", "a\rb\nc\rd", input{}, "<null>=a\rb,<null>=c\rd", ""},
		{"bytes with carriage returns", "a\rb\r", input{binary: true}, "<null>=a\rb", ""},
		{"bytes", "\ufeffa\x00b\x00\n", input{binary: true}, "<null>=\ufeffa\x00b\x00", ""},
	} {
		tt.how.kind, tt.how.partition = "lines", -1
		got, err := readAll(t, &tt.how, tt.in)
		if got != tt.want || (err == nil) != (tt.err == "") || err != nil && !strings.Contains(err.Error(), tt.err) {
			t.Errorf("%s: %q, %v; want %q, error %q", tt.name, got, err, tt.want, tt.err)
		}
	}
}

func TestALineThatAFailedReadCutsOffIsNotARecord(t *testing.T) {
	broken := errors.New("broken disk")
	rd := (&input{kind: "lines"}).open(io.MultiReader(strings.NewReader("whole\nha"), iotest.ErrReader(broken)))
	defer rd.close()
	if r, err := rd.next(t.Context()); err != nil || string(r.Value) != "whole" {
		t.Fatalf("line 1 = %v, %v, want whole", r, err)
	}
	if r, err := rd.next(t.Context()); !errors.Is(err, broken) {
		t.Errorf("line 2 = %v, %v, want %v", r, err, broken)
	}
}

func TestALineOfJSONIsDecodedOnce(t *testing.T) {
	if testkit.Race() {
		t.Skip("the race detector allocates")
	}
	line := []byte(`{"topic":"t","partition":1,"offset":7,"timestamp":1799500000000,"key":"k","value":"{\"id\":7}"}`)
	const most = 10 // the input, the record, six fields and two unquoted strings
	if got := testing.AllocsPerRun(100, func() { _, _ = parseJSON(line) }); got > most {
		t.Errorf("parseJSON allocates %v times, want at most %d", got, most)
	}
}

func TestFilesAreCheckedBeforeAnythingIsSent(t *testing.T) {
	for text, want := range map[string]string{
		"{\"value\":1}\n{\"value\":2}\n": "",
		"{\"value\":1}\n{\"vlaue\":2}\n": `nothing was sent: line 2: not a record: unknown fields "vlaue"`,
	} {
		name := filepath.Join(t.TempDir(), "records.json")
		if err := os.WriteFile(name, []byte("skipped\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		_, _ = f.Seek(8, io.SeekStart)
		err = (&input{kind: "json"}).checkFile(t.Context(), f)
		if got := fmt.Sprint(err); want == "" && err != nil || !strings.HasPrefix(got, want) && want != "" {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
		if rest, err := io.ReadAll(f); string(rest) != text {
			t.Errorf("the file was read: %q, %v are left", rest, err)
		}
	}
}
