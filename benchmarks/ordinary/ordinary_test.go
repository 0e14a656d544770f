// SPDX-License-Identifier: Apache-2.0

package ordinary

import (
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/benchmarks/internal/rig"
	"github.com/millrace/millrace/benchmarks/ordinary/jobs"
	bundled "github.com/millrace/millrace/broker"
)

// TestMain lets the test binary act as the program bench-ordinary, if it is called by that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "bench-ordinary" {
		jobs.Main()
		return
	}
	os.Exit(m.Run())
}

// measure runs a job on a side, with a broker in this process.
func measure(t *testing.T, s rig.Side, j job, phases ...phase) ([]row, error) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("benchmarks run on Linux")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	g := &group{Options: Options{Bin: t.TempDir(), Limit: 2 * time.Minute, Logf: t.Logf}, start: time.UnixMilli(phases[0].from)}
	if err := os.Symlink(self, filepath.Join(g.Bin, "bench-ordinary")); err != nil {
		t.Fatal(err)
	}
	if s.Engine == rig.ByHand {
		build := exec.CommandContext(t.Context(), "go", "build", "-C", "../peers", "-o", filepath.Join(g.Bin, "bench-byhand"), "./byhand")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("build the loop: %v\n%s", err, out)
		}
	}
	b, err := bundled.Open(t.Context(), bundled.Config{Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	on := &broker{Broker: &rig.Broker{Addr: b.Addr(), PID: os.Getpid()}}
	on.control = on.Broker // the tests check no figure of the broker
	trial := &trial{group: g, job: j, side: s, broker: on, data: filepath.Join(t.TempDir(), "data")}
	return trial.measure(t.Context(), []run{{grace: defaultGrace, phases: phases}})
}

var recently = time.Now().Add(-2 * time.Hour).Truncate(time.Hour).UnixMilli()

func TestMillraceHasTheNaiveResultsOfEachOrdinaryJob(t *testing.T) {
	for _, j := range catalog()[:4] {
		t.Run(j.name, func(t *testing.T) {
			j.customers = 100
			rows, err := measure(t, side("bundled"), j,
				phase{load: loadBacklog, from: recently, to: recently + 21_500, records: 10_000},
				phase{load: flows[1].load, from: recently + 21_500, to: recently + 22_500, records: 1000, rate: 1000, settle: 200})
			if err != nil || len(rows) != 2 {
				t.Fatalf("measure() = %+v, %v, want two rows", rows, err)
			}
			for _, x := range rows {
				if x.engine <= 0 || x.results == 0 || x.enginePeak < 1<<20 {
					t.Errorf("nothing was measured: %+v", x)
				}
			}
			if rows[1].records != 800 {
				t.Errorf("the flow has %d records, want the 800 after it has settled", rows[1].records)
			}
		})
	}
}

func TestTheLoopByHandHasTheNaiveResultsOfEachOrdinaryJob(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds a program: not with -short")
	}
	for _, j := range catalog()[:4] {
		j.customers = 100
		if _, err := measure(t, side(ExtraSide), j, phase{from: recently, to: recently + 90_000, records: 10_000}); err != nil {
			t.Errorf("%s: %v", j.name, err)
		}
	}
}

func TestAWrongResultLeavesNoRows(t *testing.T) {
	j := catalog()[0]
	j.customers, j.naive = 5, windows(20_000, 10_000) // the program's windows are 10 s long
	rows, err := measure(t, side("bundled"), j,
		phase{load: loadBacklog, from: recently, to: recently + 1000, records: 100},
		phase{load: loadBacklog, from: recently + 1000, to: recently + 30_000, records: 100})
	if len(rows) != 0 || err == nil || !strings.Contains(err.Error(), "the naive computation has no result") {
		t.Errorf("measure() = %+v, %v, want no rows and a wrong result", rows, err)
	}
}

func TestNamesSelectJobsAndLoads(t *testing.T) {
	selected, s, err := selectJobs([]string{"1000", "join"}, 1)
	if err != nil || len(selected) != 1 || s.backlog || len(s.flows) != 1 {
		t.Errorf("join at 1000 records/s: %d jobs, %+v, %v", len(selected), s, err)
	}
	if selected, s, _ := selectJobs([]string{jobHopping}, 1); len(selected) != 2 || !s.backlog || len(s.flows) != 0 {
		t.Errorf("%s: %d jobs and %+v, want the tumbling windows too, and only backlogs", jobHopping, len(selected), s)
	}
	if _, _, err := selectJobs([]string{"count"}, 1); err == nil {
		t.Error("an unknown name is accepted")
	}
}
