// SPDX-License-Identifier: Apache-2.0

//go:build unix

package e2e

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/state/rocksdb"
)

const production = "docs/guide/production.md"

// nobody is the user of the guide's containers.
const nobody = 65532

// TestContainers does what the guide's Dockerfiles say for the first program, and runs it as
// their user with the files that they name, alone under an empty root.
func TestContainers(t *testing.T) {
	testkit.OnlyLong(t) // it compiles the module twice more
	if os.Getuid() != 0 {
		t.Skip("only root may change the root folder")
	}
	testkit.Program(t, "kcat")
	files := blocks(t, production, "dockerfile")
	for i, stores := range []string{"Pebble", "RocksDB"} {
		t.Run(stores, func(t *testing.T) {
			if stores == "RocksDB" && !rocksdb.Built {
				t.Skip("built without RocksDB")
			}
			t.Parallel()
			root, program := image(t, files[i])
			if stores == "RocksDB" {
				addLibraries(t, root, program)
			}
			data := filepath.Join(root, "data")
			if err := errors.Join(os.Mkdir(data, 0o700), os.Chown(data, nobody, nobody), addRandom(root)); err != nil {
				t.Fatal(err)
			}
			addr := testkit.FreeAddr(t)
			begin(t, &exec.Cmd{
				Path: program, Args: []string{program, "--data=/data", "--listen=" + addr}, Dir: "/",
				SysProcAttr: &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: nobody, Gid: nobody}},
			})
			testkit.Until(t, "the program listens", func() bool { return listens(addr) })
			shell(t, "echo to be or not to be | kcat -P -t lines -b "+addr)
			testkit.Until(t, "the words are counted", func() bool { return counts(t, readCounts+addr)["to"] == 2 })
		})
	}
}

// image has a folder with all that a Dockerfile puts into its last stage, and gives the program.
func image(t *testing.T, file string) (root, program string) {
	t.Helper()
	root = t.TempDir()
	if err := os.Chmod(root, 0o755); err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(strings.ReplaceAll(file, "\\\n", "")) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		copied, isCopy := strings.CutPrefix(rest, "--from=build ")
		switch {
		case word == "RUN":
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", strings.ReplaceAll(rest, "/out", root))
			cmd.Dir = "examples/hello"
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
		case isCopy && copied != "/out /":
			from, to, _ := strings.Cut(copied, " ")
			copyFile(t, from, filepath.Join(root, to, filepath.Base(from)))
		case word == "ENTRYPOINT":
			var command []string
			if err := json.Unmarshal([]byte(rest), &command); err != nil || len(command) != 1 {
				t.Fatalf("%s: want one word: %v", line, err)
			}
			program = command[0]
		}
	}
	return root, program
}

// addLibraries adds those C libraries that the guide names.
func addLibraries(t *testing.T, root, program string) {
	t.Helper()
	page, err := os.ReadFile(production)
	if err != nil {
		t.Fatal(err)
	}
	_, named, _ := strings.Cut(string(page), "C libraries")
	named, _, _ = strings.Cut(named, ", not older")
	out, err := exec.CommandContext(t.Context(), "ldd", filepath.Join(root, program)).Output()
	if err != nil {
		t.Fatalf("ldd: %v", err)
	}
	for _, m := range regexp.MustCompile(`(?m)(/\S*/((?:ld-linux|lib[a-z_]+)\S*))\s`).FindAllStringSubmatch(string(out), -1) {
		path := m[1]
		name, _, _ := strings.Cut(m[2], ".")
		if name == "librocksdb" {
			continue
		}
		if !strings.HasPrefix(name, "ld-") && !strings.Contains(named, "`"+name+"`") {
			t.Errorf("the program needs %s, which %s does not name", path, production)
		}
		copyFile(t, path, filepath.Join(root, path))
	}
}

// addRandom adds /dev/urandom, which every container has. On some processors RocksDB reads it.
func addRandom(root string) error {
	random := make([]byte, 1<<16)
	_, _ = rand.Read(random) // never fails
	dev := filepath.Join(root, "dev")
	return errors.Join(os.Mkdir(dev, 0o755), os.WriteFile(filepath.Join(dev, "urandom"), random, 0o644))
}

func copyFile(t *testing.T, from, to string) {
	t.Helper()
	text, err := os.ReadFile(from)
	if errors.Is(err, fs.ErrNotExist) { // certificates, on a machine without
		return
	}
	if err := errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, text, 0o755)); err != nil {
		t.Fatal(err)
	}
}

// readCounts reads the counts of the first program; the address follows.
const readCounts = "kcat -C -t word-counts -s value=q -f '%k %s\n' -o beginning -e -b "

// A pod is an instance of the guide's stateful set.
type pod struct {
	program string
	args    []string
	env     []string
	url     string // of its probes and metrics
	ready   string // path of the probe
	healthy string
	cmd     *exec.Cmd
}

// TestRollingUpdate plays the guide's manifest: instances of a service with its command,
// environment and probes restart in turn by its signal. No task moves, and each word counts once.
func TestRollingUpdate(t *testing.T) {
	testkit.Program(t, "kcat")
	t.Parallel()
	addr := testkit.FreeAddr(t)
	b, err := broker.Open(t.Context(), broker.Config{Dir: t.TempDir(), Listen: addr, NumPartitions: 4, AutoCreateTopics: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()

	say := func() { shell(t, "echo to be or not to be | kcat -P -t lines -b "+addr) }
	say() // which makes the topic

	pods := statefulSet(t, testkit.Build(t, "examples/hello"), addr)
	for _, p := range pods {
		p.start(t)
	}
	var want map[string][]string
	testkit.Until(t, "all tasks are dealt out evenly", func() bool {
		want = tasks(t, pods)
		all := 0
		for _, p := range pods {
			n := len(want[p.url])
			if n < 2 || n > 3 || !p.answers(t, p.ready) {
				return false
			}
			all += n
		}
		return all == 8 // two sub-topologies over 4 partitions
	})
	for _, p := range slices.Backward(pods) {
		if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		if err := p.cmd.Wait(); err != nil {
			t.Fatalf("after SIGTERM: %v", err)
		}
		say()
		p.start(t)
		testkit.Until(t, "the instance is ready again", func() bool { return p.answers(t, p.ready) && p.answers(t, p.healthy) })
		if got := tasks(t, pods); !maps.EqualFunc(got, want, slices.Equal) {
			t.Fatalf("tasks have moved: there are %v, there were %v", got, want)
		}
	}
	n := int64(len(pods)) + 1
	testkit.Until(t, "all is counted", func() bool {
		return maps.Equal(counts(t, readCounts+addr), map[string]int64{"to": 2 * n, "be": 2 * n, "or": n, "not": n})
	})
}

// statefulSet reads the manifest. Each pod has addresses and a folder of its own.
func statefulSet(t *testing.T, program, brokers string) []*pod {
	t.Helper()
	var set struct {
		Kind string
		Spec struct {
			Replicas int
			Template struct {
				Spec struct{ Containers []container }
			}
		}
	}
	for doc := range strings.SplitSeq(blocks(t, production, "yaml")[0], "---\n") {
		var tree map[string]any
		if err := yaml.Unmarshal([]byte(doc), &tree); err != nil {
			t.Fatal(err)
		}
		if tree["kind"] == "StatefulSet" {
			text, _ := json.Marshal(tree)
			if err := json.Unmarshal(text, &set); err != nil {
				t.Fatal(err)
			}
		}
	}
	var pods []*pod
	c := set.Spec.Template.Spec.Containers[0]
	for i := range set.Spec.Replicas {
		metrics := testkit.FreeAddr(t)
		p := &pod{program: program, url: "http://" + metrics, ready: c.ReadinessProbe.HTTPGet.Path, healthy: c.LivenessProbe.HTTPGet.Path}
		here := strings.NewReplacer(c.VolumeMounts[0].MountPath, t.TempDir(), fmt.Sprintf("0.0.0.0:%d", c.Ports[0].ContainerPort), metrics)
		for _, arg := range c.Args {
			p.args = append(p.args, here.Replace(arg))
		}
		for _, e := range c.Env {
			switch {
			case e.Name == "MILLRACE_BROKERS":
				e.Value = brokers
			case e.ValueFrom.FieldRef.FieldPath == "metadata.name":
				e.Value = fmt.Sprintf("hello-%d", i)
			}
			p.env = append(p.env, e.Name+"="+e.Value)
		}
		pods = append(pods, p)
	}
	return pods
}

// A container is that of a manifest.
type container struct {
	Args                          []string
	Ports                         []struct{ ContainerPort int }
	ReadinessProbe, LivenessProbe struct{ HTTPGet struct{ Path string } }
	VolumeMounts                  []struct{ MountPath string }
	Env                           []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
}

func (p *pod) start(t *testing.T) {
	t.Helper()
	p.cmd = exec.CommandContext(t.Context(), p.program, p.args...)
	p.cmd.Env = append(os.Environ(), p.env...)
	begin(t, p.cmd)
}

// answers asks a probe.
func (p *pod) answers(t *testing.T, path string) bool {
	t.Helper()
	r, err := http.Get(p.url + path)
	if err != nil {
		return false
	}
	r.Body.Close()
	return r.StatusCode == http.StatusOK
}

// tasks gives those of each pod, by their metrics.
func tasks(t *testing.T, pods []*pod) map[string][]string {
	t.Helper()
	of := map[string][]string{}
	for _, p := range pods {
		r, err := http.Get(p.url + "/metrics")
		if err != nil {
			continue
		}
		text, err := io.ReadAll(r.Body)
		r.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`millrace_app_task_records_total\{.*task="([^"]+)"`).FindAllSubmatch(text, -1) {
			of[p.url] = append(of[p.url], string(m[1]))
		}
		slices.Sort(of[p.url])
	}
	return of
}
