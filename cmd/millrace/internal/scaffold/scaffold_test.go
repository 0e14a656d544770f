// SPDX-License-Identifier: Apache-2.0

package scaffold

import (
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli"
	"github.com/millrace/millrace/internal/testkit"
)

func run(t *testing.T, args ...string) error {
	t.Helper()
	cmd := New()
	cmd.SetArgs(args)
	cmd.SetOut(io.Discard)
	cmd.SetErr(io.Discard)
	return cmd.ExecuteContext(t.Context())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEmpty(t *testing.T) {
	t.Helper()
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v, %v; want nothing", left, err)
	}
}

func TestBadArgumentsAreRejected(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"", ".", "../up", "a/b", "Shop", "my shop", "1st", "shop-", "shop\n", `a"b`, "größe", "con", "v2", strings.Repeat("a", 64)} {
		if err := run(t, name); cli.ExitCode(err) != 2 || !strings.Contains(err.Error(), "not a valid name") {
			t.Errorf("new %q: %v", name, err)
		}
	}
	if err := run(t, "shop", "--clone", filepath.Join(testkit.Root(), "cmd", "millrace")); err == nil || !strings.Contains(err.Error(), "no go.mod of the module") {
		t.Errorf("with another module as the clone: %v", err)
	}
	wantEmpty(t)
}

func TestNothingIsOverwritten(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("shop", 0o700))
	must(t, os.WriteFile("shop/main.go", []byte("mine"), 0o600))
	err := run(t, "shop", "--clone", testkit.Root())
	if text, _ := os.ReadFile("shop/main.go"); err == nil || !strings.Contains(err.Error(), "already exists") || string(text) != "mine" {
		t.Errorf("got %v, and the file has %q", err, text)
	}
}

func TestAFailureLeavesNothingBehind(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "")
	if err := run(t, "shop", "--clone", testkit.Root()); err == nil || !strings.Contains(err.Error(), `"go": executable file not found`) {
		t.Errorf("without the go command: %v", err)
	}
	wantEmpty(t)
}

func TestTheCloneOfTheBuildIsFound(t *testing.T) {
	if got, err := findSource(""); err != nil || got.clone != testkit.Root() {
		t.Errorf("got %v, %v; want %s", got, err, testkit.Root())
	}
}

func TestOnlyADownloadedMillraceIsRequiredByItsVersion(t *testing.T) {
	for want, m := range map[string]*debug.Module{
		"v0.3.0": {Path: module, Version: "v0.3.0", Sum: "h1:x"},
		"":       {Path: module, Version: "v0.0.0", Replace: &debug.Module{Path: "../.."}},
	} {
		if got := publishedVersion(&debug.BuildInfo{Deps: []*debug.Module{m}}); got != want {
			t.Errorf("publishedVersion(%v) = %q, want %q", m, got, want)
		}
	}
}

func TestIntegrationTheNewServicePassesItsTestsAndRuns(t *testing.T) {
	testkit.Integration(t)
	t.Chdir(t.TempDir())
	must(t, run(t, "my-shop", "--clone", testkit.Root()))
	t.Chdir("my-shop")
	for _, verb := range []string{"test", "build"} {
		if out, err := exec.CommandContext(t.Context(), "go", verb, "-tags", testkit.Tags()).CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", verb, err, out)
		}
	}

	broker, web := testkit.FreeAddr(t), testkit.FreeAddr(t)
	service := exec.CommandContext(t.Context(), "./my-shop", "--listen", broker, "--http", web)
	var log strings.Builder
	service.Stderr = &log
	must(t, service.Start())
	testkit.Until(t, "the service is ready", func() bool { return get(web+"/readyz") == "ok\n" })
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic("orders"))
	must(t, err)
	defer client.Close()
	must(t, client.ProduceSync(t.Context(), kgo.StringRecord(`{"customer":"ann","cents":450}`)).FirstErr())
	testkit.Until(t, "the total is served", func() bool { return get(web+"/customers/ann") == `{"orders":1,"cents":450}`+"\n" })
	must(t, service.Process.Signal(os.Interrupt))
	if err := service.Wait(); err != nil || !strings.Contains(log.String(), "app=my-shop") {
		t.Errorf("the service has ended with %v, and logged:\n%s", err, &log)
	}
}

func get(url string) string {
	response, err := http.Get("http://" + url) //nolint:noctx // of this test's own server
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}
