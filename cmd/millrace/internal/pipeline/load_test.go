// SPDX-License-Identifier: Apache-2.0

package pipeline

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
)

const (
	topics = "name: p\nsource: {topic: in}\nsink: {topic: out}\n"
	files  = "name: p\nsource: {type: file, path: in.txt}\nsink: {type: file, path: out.txt}\n"
)

var mistakes = map[string]string{
	"name: p\nsink: {topic: out}\nsource: {topics.regex: in.*, errors.deadletterqueue.topic.name: in-dead}": "p.yaml:3: the pipeline would read its own dead letters",
	"":                                                       "p.yaml: it is empty",
	"- a":                                                    "p.yaml:1: a pipeline must be keys with values",
	"name: p\nsource: {topic: in}":                           "p.yaml:1: sink is missing",
	topics + "maping: {}":                                    `p.yaml:4: a pipeline has no key "maping": did you mean mapping?`,
	topics + "name: q":                                       "p.yaml:4: name is given twice",
	topics + "---\n" + topics:                                "p.yaml:4: a file holds one pipeline",
	topics + "tests: &a [*a]":                                "nests deeper than 100",
	topics + "mapping:\n\tkey: value":                        "p.yaml:5: found character that cannot start any token",
	topics + "mapping:\n  key: a ? b : c":                    "p.yaml:5: mapping values are not allowed in this context (check",
	topics + "mapping:\n  filter: !value.a":                  "p.yaml:5: YAML takes ! for a tag",
	topics + "mapping:\n  filter: ! true":                    "p.yaml:5: YAML takes ! for a tag",
	topics + "mapping:\n  filter: 1":                         "p.yaml:5: filter: the result is of type int, not bool",
	topics + "mapping:\n  key:":                              "p.yaml:5: key: the expression is empty",
	topics + "tests:\n- input: [{value: 1}]":                 "p.yaml:5: a test needs input, and output or error",
	topics + "mapping:\n  value:\n    a: 1\n    b: \"DE\"":   "p.yaml:7: value.b: undeclared reference to 'DE'",
	topics + "mapping:\n  value: |\n    1 +\n    2 +\n    )": "p.yaml:8: value: Syntax error",
	"name: a b\nsource: {topic: in}\nsink: {topic: out}":     "p.yaml:1: name: it must be valid as a topic name",
	"name: p\nsource: {topic: in}\nsink: {topic: in}":        "p.yaml:3: sink: the pipeline would read what it writes to in",
	"name: p\nsource: {path: a.csv}\nsink: {topic: out}":     "p.yaml:2: path: a topic has no such option: a connector needs a type",
	"name: p\nsource: {type: fiel}\nsink: {topic: out}":      `p.yaml:2: type: there is no "fiel": choose one of file-source`,
	"name: p\nsource: {type: file}\nsink: {topic: out}":      "p.yaml:2: source: path: it is required",
	"name: p\nsource: {topic: in}\nsink: {type: file}":       "p.yaml:3: sink: path: it is required",
	"name: p\nsource: {topics.regex: (}\nsink: {topic: out}": "p.yaml:2: topics.regex: error parsing regexp",
	files + "mapping: {topic: key}":                          "p.yaml:3: sink: the mapping chooses topics",
	"name: p\nsink: {topic: out}\nsource:\n  type: file\n  path: a\n  folow: true":                                "p.yaml:6: folow: file-source has no such option: did you mean follow?",
	"name: p\nsink: {topic: out}\nsource:\n  topic: in\n  transforms:\n    m: {type: Flatten$Value, delimter: _}": "p.yaml:6: transforms.m.delimter: ",
	"name: p\nsource: {topic: in, tasks.max: 1}\nsink: {topic: out, tasks: {max: 2}}":                             "p.yaml:3: tasks.max: the source has it too",
}

func TestAMistakeInAFileIsToldWithItsLine(t *testing.T) {
	for text, want := range mistakes {
		t.Chdir(t.TempDir())
		appendTo(t, "p.yaml", text)
		wantError(t, "run p.yaml", cli.ExitUsage, want)
	}
}

func FuzzAFileNeverPanics(f *testing.F) {
	for text := range mistakes {
		f.Add(text)
	}
	f.Add(content(exampleDir + "/pipeline.yaml"))
	plugins := withMapping(testPlugins())
	f.Fuzz(func(t *testing.T, text string) {
		if p, err := read("p.yaml", strings.NewReader(text), plugins); err == nil && !reference.MatchString(text) && p.checkWithoutSecrets() == nil {
			_, _ = p.runTests(t.Context())
		}
	})
}

func TestFilesAreReadAsWindowsSavesThem(t *testing.T) {
	text := strings.ReplaceAll(topics+"mapping:\n  value: text + \"ü\"\ntests:\n- {name: é, input: [{value: a}], output: [{value: aü}]}\n", "\n", "\r\n")
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	t.Chdir(t.TempDir())
	appendTo(t, "bom.yaml", "\ufeff"+text)
	appendTo(t, "wide.yaml", wide)
	wantOutput(t, "test bom.yaml wide.yaml", "ok    é\nok    é\n")
}

func TestFailedTestsShowWhereRecordsDiffer(t *testing.T) {
	t.Chdir(t.TempDir())
	appendTo(t, "p.yaml", `name: p
source:
  type: file
  path: ${env:NOT_SET_HERE}
  transforms:
    mask: {type: MaskField$Value, fields: [pin], unmatched: pass}
mapping:
  filter: value.n > 0
  value: 'value + {"list": [1, value.n]}'
  headers: {from: topic}
sink: {topic: out}
tests:
- name: spelling and order don't matter
  input: [{value: {n: 1.50, pin: 007}, key: !!binary /w==, timestamp: 1970-01-01T00:00:01Z}, {key: k}]
  output:
  - {value: {list: [1.0, 1.5], pin: "", n: 15e-1}, key: !!binary /w==, headers: {from: out}, topic: out, timestamp: 1000}
  - {value: null}
- name: values
  input: [{value: {n: 9007199254740993, more: true}}, {value: {n: 1}}]
  output: [{key: k, value: {n: 9007199254740992, list: [1, "2"], less: null}}]
- name: errors
  input: [{value: {m: 1}}]
  error: too large
`)
	out, _, err := command(t.Context(), "test p.yaml")
	const want = `ok    spelling and order don't matter
FAIL  p.yaml:18: values
      output 1: key: got null, want "k"
      output 1: value.n: got 9007199254740993, want 9007199254740992
      output 1: value.list[1]: got 9007199254740993, want "2"
      output 1: value.less: got nothing, want null
      output 1: value.more: got true, want nothing
      output 2: got {"topic":"out","key":null,"value":{"n":1,"list":[1,1]},"headers":{"from":"out"}}, want no record
FAIL  p.yaml:21: errors
      input 1: transforms.mapping: filter: no such key: n (the value has m; value.?name may be absent)
      no input fails with "too large"
`
	if out != want || fmt.Sprint(err) != "2 of 3 tests failed" || cli.ExitCode(err) != cli.ExitFailed {
		t.Errorf("got %v\n%s\nwant\n%s", err, out, want)
	}
}

func TestADryRunDoesNotReadASourceThatItWouldConsume(t *testing.T) {
	t.Chdir(t.TempDir())
	appendTo(t, "p.yaml", "name: p\nsource: {type: tables}\nsink: {type: file, path: out}\nmapping: {value: value + 1}\n")
	wantError(t, "run p.yaml --dry-run", cli.ExitFailed, "would consume")
	appendTo(t, "p.yaml", "tests: [{input: [{topic: p.t, value: 1}], output: [{value: 2}]}]")
	wantOutput(t, "run p.yaml --dry-run", `{"topic":"p.t","key":null,"value":2}`+"\n")
	if entries, _ := os.ReadDir("."); len(entries) != 1 {
		t.Errorf("the folder has %v", entries)
	}
}

func TestPluginsAreListedWithTheirOptions(t *testing.T) {
	for line, want := range map[string]string{
		"plugins": "Mapping ", "plugins file": "  path (string; required; also file)\n", "plugins file --all": "topics.regex",
		"plugins Cast": "Cast$Key (transformation)", "plugins cel --json": `"name": "filter"`,
	} {
		if out, _, err := command(t.Context(), line); err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s\nwant %q", line, err, out, want)
		}
	}
	wantError(t, "plugins flaten", cli.ExitUsage, "did you mean Flatten?")
}
