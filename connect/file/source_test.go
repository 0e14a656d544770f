// SPDX-License-Identifier: Apache-2.0

package file_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/file"
)

func writes(name, text string) func(*scene)  { return func(s *scene) { s.write(name, text) } }
func appends(name, text string) func(*scene) { return func(s *scene) { s.append(name, text) } }

func TestOnlyWhatIsNewIsSent(t *testing.T) {
	long := strings.Repeat("x", 2000)
	rotate := func(s *scene) {
		s.append("app.log", "b\n")
		s.rename("app.log", "app.log.1")
		s.write("app.log", "start\nc\n")
	}
	for _, tt := range []struct {
		name, path string
		steps      []step
	}{
		{"a file grows", "a.log", []step{then(writes("a.log", "a\n"), "a"), then(appends("a.log", "a\nb\n"), "a", "b"), then(appends("a.log", ""))}},
		{"an editor saves it in place", "a.csv", []step{
			then(writes("a.csv", "n,s\n1,x\n,\n\n"), `{"n":1,"s":"x"}`), then(writes("a.csv", "n,s\n1,x\n2,y\n"), `{"n":2,"s":"y"}`),
		}},
		{"an array gets an element", "a.json", []step{
			then(writes("a.json", `[{"n":1}]`), `{"n":1}`), then(writes("a.json", `[{"n":1},{"n":2}]`), `{"n":2}`),
		}},
		{"UTF-16 grows", "a.log", []step{then(writes("a.log", encoded(utf16, "ä\r\n")), "ä"), then(writes("a.log", encoded(utf16, "ä\r\nö\r\n")), "ö")}},
		{"it is truncated", "a.log", []step{then(writes("a.log", "a\nb\n"), "a", "b"), then(writes("a.log", "")), then(appends("a.log", "a\n"), "a")}},
		{"it is replaced by a longer one", "a.log", []step{then(writes("a.log", "a\nb\n"), "a", "b"), then(writes("a.log", "a\nc\nd\n"), "a", "c", "d")}},
		{"a new file comes to have the text of the old", "a.log", []step{
			then(writes("a.log", "a\nb\n"), "a", "b"),
			then(func(s *scene) { s.write("new", "a\n"); s.rename("new", "a.log") }, "a"),
			then(appends("a.log", "b\n"), "b"),
		}},
		{"a character far before its end is changed", "a.log", []step{
			then(writes("a.log", "a\n1\n"+long+"\n"), "a", "1", long), then(writes("a.log", "a\n2\n"+long+"\n"), "a", "2", long),
		}},
		{"it is rotated out of the path", "app.log", []step{
			then(func(s *scene) { s.write("app.log.2", "old\n"); s.write("app.log", "start\na\n") }, "start", "a"),
			then(rotate, "b", "start", "c"),
			then(appends("app.log.1", "late\n"), "late"),
		}},
		{"it is rotated twice", "app.log", []step{
			then(func(s *scene) { s.write("app.log.5", "old\n"); s.write("app.log", "start\na\n") }, "start", "a"),
			then(func(s *scene) {
				rotate(s)
				s.rename("app.log.1", "app.log.2")
				s.write("app.log.1.gz", zipped(s.read("app.log")))
				s.remove("app.log")
				s.write("app.log.bak", "other\n")
				s.write("app.log", "start\nd\n")
			}, "b", "start", "c", "start", "d"),
		}},
		{"it is copied and truncated twice", "app.log", []step{
			then(writes("app.log", "a\n"), "a"),
			then(func(s *scene) { s.write("app.log.2", "a\nb\n"); s.write("app.log.1", "c\n"); s.write("app.log", "d\n") }, "b", "c", "d"),
		}},
		{"so is one with a banner", "app.log", []step{
			then(writes("app.log", "start\na\n"), "start", "a"),
			then(func(s *scene) {
				s.write("app.log.2", "start\na\n")
				s.write("app.log.1", "start\nb\n")
				s.write("app.log", "start\nc\n")
			}, "start", "b", "start", "c"),
		}},
		{"it had only its header before it is rotated", "a.csv", []step{
			then(writes("a.csv", "n\n")),
			then(func(s *scene) { s.append("a.csv", "1\n"); s.rename("a.csv", "a.csv.1"); s.write("a.csv", "n\n2\n") }, `{"n":1}`, `{"n":2}`),
		}},
		{"it was empty before it is rotated", "app.log", []step{
			then(writes("app.log", "")), then(rotate, "b", "start", "c"),
		}},
		{"it was empty before it is copied and truncated", "app.log", []step{
			then(writes("app.log", "")),
			then(func(s *scene) { s.write("app.log", "a\n"); s.write("app.log.1", "a\n") }, "a"),
			then(writes("app.log", "b\n"), "b"),
		}},
		{"it had only its banner before it is rotated", "app.log", []step{
			then(writes("app.log", "start\n"), "start"),
			then(func(s *scene) { s.rename("app.log", "app.log.1"); s.write("app.log", "start\na\n") }, "start", "a"),
		}},
		{"a numbered table is no rotated one", "a.csv", []step{
			then(writes("a.csv", "n\n1\n"), `{"n":1}`),
			then(func(s *scene) { s.write("a_2.csv", "n\n2\n"); s.remove("a.csv"); s.write("a.csv", "n\n3\n") }, `{"n":3}`),
		}},
		{"a new file has the inode and the text of a deleted one", ".", []step{
			then(writes("bakery", "milk\n"), "milk"),
			then(func(s *scene) { s.rename("bakery", "kiosk"); s.reborn("kiosk"); s.write("kiosk", "milk\neggs\n") }, "milk", "eggs"),
		}},
		{"it is rotated and compressed within the path", ".", []step{
			then(writes("app.log", "start\na\n"), "start", "a"),
			then(rotate, "b", "start", "c"),
			then(func(s *scene) { s.rename("app.log.1", "app.log.2") }),
			then(func(s *scene) { s.append("app.log", "d\n") }, "d"),
			then(func(s *scene) { s.write("app.log.2.gz", zipped(s.read("app.log.2"))) }),
			then(func(s *scene) { s.remove("app.log.2") }),
		}},
		{"it is copied and truncated", "app.log", []step{
			then(writes("app.log", "a\n"), "a"),
			then(func(s *scene) { s.write("app.log.1", "a\nb\n"); s.write("app.log", "c\n") }, "b", "c"),
		}},
		{"the copy is seen before the truncation", "app.log", []step{
			then(writes("app.log", "a\n"), "a"), then(writes("app.log.1", "a\nb\n")), then(writes("app.log", "c\n"), "b", "c"),
		}},
		{"it is renamed, grows, and gets its name back", ".", []step{
			then(writes("a.log", "a\n"), "a"),
			then(func(s *scene) { s.rename("a.log", "other"); s.append("other", "b\n") }, "b"),
			then(func(s *scene) { s.rename("other", "a.log") }),
		}},
		{"files have the same text", ".", []step{
			then(func(s *scene) { s.write("1.txt", "ok\n"); s.write("2.txt", "ok\n") }, "ok", "ok"),
			then(func(s *scene) { s.remove("1.txt"); s.remove("2.txt"); s.write("3.txt", "ok\n") }, "ok"),
		}},
		{"a download is finished", ".", []step{
			then(func(s *scene) {
				s.write("a", "a\n")
				s.write(".hidden", "x\n")
				s.write("b.part", "b\n")
				s.write("sub/c", "c\n")
			}, "a"),
			then(func(s *scene) { s.rename("b.part", "b") }, "b"),
		}},
		{"a pattern has folders", "*/*.log", []step{
			then(func(s *scene) {
				s.write("y/a.log", "1\n")
				s.write("x/a.log", "2\n")
				s.write("x/a.txt", "3\n")
				s.write("z", "4\n")
			}, "1", "2"),
		}},
	} {
		t.Run(tt.name+", between runs", func(t *testing.T) {
			s := newScene(t, file.Source{Path: tt.path})
			for _, step := range tt.steps {
				step.do(s)
				s.expect(step.want...)
			}
		})
		t.Run(tt.name+", while following", func(t *testing.T) {
			s := newScene(t, file.Source{Path: tt.path})
			s.follow(tt.steps...)
			s.expect()
		})
	}
}

func TestHalfARecordWaits(t *testing.T) {
	whole := zipped("uno\ndos")
	newScene(t, file.Source{Path: "."}).follow(
		then(func(*scene) {}),
		then(writes("a.log", "on")), then(appends("a.log", "e\r"), "one"), then(appends("a.log", "\ntw")), then(appends("a.log", "o\n"), "two"),
		then(writes("a.csv", "a;b\n")), then(appends("a.csv", "1;\"x\n")), then(appends("a.csv", "y\"\n2"), `{"a":1,"b":"x\ny"}`),
		then(writes("a.jsonl", `{"a":{}`)), then(appends("a.jsonl", `}`), `{"a":{}}`), then(appends("a.jsonl", "\n1")),
		then(writes("z.gz", whole[:5])), then(writes("z.gz", whole[:len(whole)-3]), "uno"), then(writes("z.gz", whole), "dos"),
	)
	newScene(t, file.Source{Path: "a.log", LastLine: 24 * time.Hour}).follow(
		then(writes("a.log", "a\nb"), "a"),
		then(func(s *scene) { s.clock = s.clock.Add(-48 * time.Hour); s.append("a.log", "") }, "b"),
	)
}

func TestAPathWithoutFilesIsAnErrorUnlessItIsFollowed(t *testing.T) {
	for path, want := range map[string]string{"a.csv": "no file found", "no/*.csv": "no file found", ".": "no file found", "a[": "neither a file nor a pattern"} {
		if _, err := newScene(t, file.Source{Path: path}).run(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("path %s: error %v, want %s", path, err, want)
		}
	}
	newScene(t, file.Source{Path: "later/a.log"}).follow(then(func(*scene) {}), then(writes("later/a.log", "a\n"), "a"))
}

func TestToleratedErrorsLeaveTheRestToBeRead(t *testing.T) {
	s := newScene(t, file.Source{Path: "."})
	var rejected []string
	s.task.Reject = func(r connect.Record, _ error) error {
		rejected = append(rejected, strings.TrimPrefix(string(r.Key), s.dir+string(os.PathSeparator))+string(r.Value))
		return nil
	}
	s.write("a.xlsx", "PK\x03\x04")
	s.write("b.csv", "a,b\n1,2\nbad\n3,4\n")
	s.follow(then(func(*scene) {}, `{"a":1,"b":2}`, `{"a":3,"b":4}`), then(appends("b.csv", "5,6\n"), `{"a":5,"b":6}`))
	if want := []string{"a.xlsx", "bad"}; !slices.Equal(rejected, want) {
		t.Errorf("rejected %q, want %q", rejected, want)
	}
}

func TestManyFilesAreSpreadOverTasksAndStayWithThemWhenRenamed(t *testing.T) {
	const files, tasks = 300, 3
	s := newScene(t, file.Source{Path: "."})
	for i := range files {
		s.write(fmt.Sprint(i, ".csv"), fmt.Sprintf("id,s\n%d,x\n", i))
	}
	var all []string
	s.task.Count = tasks
	for s.task.Index = range tasks {
		got := must(s.run())
		if all = append(all, got...); len(got) < files/tasks/2 {
			t.Errorf("task %d has read %d of %d files", s.task.Index, len(got), files)
		}
	}
	if slices.Sort(all); len(all) != files || len(slices.Compact(all)) != files {
		t.Fatalf("%d records, want each of %d once", len(all), files)
	}
	for i := range files {
		s.rename(fmt.Sprint(i, ".csv"), fmt.Sprint("done-", i, ".csv"))
	}
	for s.task.Index = range tasks {
		s.expect()
	}
}
