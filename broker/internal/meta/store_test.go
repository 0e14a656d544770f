// SPDX-License-Identifier: Apache-2.0

package meta

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/sys/vfs"
	"github.com/millrace/millrace/internal/testkit"
)

func open(t testing.TB, fsys vfs.FS, dir string) *Store {
	t.Helper()
	s, err := Open(fsys, dir, time.Time{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func apply(t testing.TB, s *Store, records ...Record) {
	t.Helper()
	if err := s.Apply(t.Context(), records...); err != nil {
		t.Fatal(err)
	}
}

// contents returns an image as text, without what each start changes.
func contents(m *Image) string {
	s := snapshotOf(m)
	s.Incarnation, s.NextProducerID, s.Offset = 0, 0, 0
	return fmt.Sprintf("%+v", s)
}

func rule(name string) ACL {
	return ACL{
		Resource: kmsg.ACLResourceTypeTransactionalId, Pattern: kmsg.ACLResourcePatternTypePrefixed, Name: name,
		Principal: "User:shop", Host: "*", Operation: kmsg.ACLOperationWrite, Permission: kmsg.ACLPermissionTypeDeny,
	}
}

// ballast makes a snapshot so long that changes are appended.
var ballast = Configs{Scope: ScopeCluster, Set: map[string]string{"k": strings.Repeat("x", shortSnapshot)}}

// oneOfEach has records of all types that clients cause.
var oneOfEach = []Record{
	Topic{Name: "a", ID: ID{1}, Partitions: 1},
	Topic{Name: "b", ID: ID{2}, Partitions: 1},
	Topic{Name: "b", ID: ID{2}, Partitions: 3, Configs: map[string]string{"retention.ms": "5"}},
	RemoveTopic{ID: ID{1}},
	User{Name: "shop\n\"ü", Credentials: []Credential{{Mechanism: "SCRAM-SHA-256", Iterations: 4096, Salt: []byte{10}, StoredKey: []byte{1}, ServerKey: []byte{255}}}},
	rule("a"),
	rule("b"),
	RemoveACL{rule("a")},
	Quota{Entity: Entity{User: EntityPart{Default: true}, ClientID: EntityPart{Name: "c"}}, Values: map[string]float64{"request_percentage": 0.1}},
	Feature{Name: "group.version"},
	Configs{Scope: ScopeNode, Set: map[string]string{"n": "1"}},
	Configs{Scope: ScopeGroup, Name: "g", Set: map[string]string{"g": "1"}},
	Configs{Scope: ScopeClientMetrics, Name: "m", Set: map[string]string{"m": "1"}},
}

func TestAPowerCutLeavesTheImageBeforeOrAfterAChange(t *testing.T) {
	testkit.Sequential(t)
	for name, first := range map[string][]Record{"snapshots": nil, "appended": {ballast}} {
		t.Run(name, func(t *testing.T) {
			disk, rng := vfs.NewCrashMem(), rand.New(rand.NewPCG(1, 2))
			var crashed []vfs.FS
			disk.OnEffect(func(int) { crashed = append(crashed, disk.Crash(rng), disk.Crash(rng), disk.Crash(rng)) })
			s := open(t, disk, "/")
			apply(t, s, first...)
			for i, r := range oneOfEach {
				old := s.Image()
				before := contents(old)
				crashed = nil
				apply(t, s, r, rule(fmt.Sprint("with ", i)))
				after := contents(s.Image())
				if contents(old) != before {
					t.Fatalf("%+v has changed an earlier image", r)
				}
				for _, c := range crashed {
					if got := contents(open(t, c, "/").Image()); got != before && got != after {
						t.Fatalf("a crash during %+v: %s", r, cmp.Diff(after, got))
					}
				}
				if got := contents(open(t, disk.Crash(rng), "/").Image()); got != after {
					t.Fatalf("a crash after %+v: %s", r, cmp.Diff(after, got))
				}
			}
		})
	}
}

func TestEveryOperationOfAnACLComesBack(t *testing.T) {
	disk := vfs.NewMem()
	s := open(t, disk, "/")
	for n := range 20 {
		op, resource := rule("a"), rule("a")
		op.Operation, resource.Resource = kmsg.ACLOperation(n), kmsg.ACLResourceType(n)
		if err := s.Apply(t.Context(), op); (err == nil) != (n >= 2 && n <= 15) {
			t.Errorf("operation %d: %v", n, err)
		}
		if err := s.Apply(t.Context(), resource); (err == nil) != (n >= 2 && n <= 7) {
			t.Errorf("resource type %d: %v", n, err)
		}
	}
	if diff := cmp.Diff(contents(s.Image()), contents(open(t, disk, "/").Image())); diff != "" {
		t.Error(diff)
	}
}

func TestAChangeWithABadRecordChangesNothing(t *testing.T) {
	s := open(t, vfs.NewMem(), "/")
	apply(t, s, oneOfEach...)
	before := contents(s.Image())
	told := 0
	s.Watch(func(_ *Image, records []Record) { told += len(records) })
	for _, bad := range []Record{
		Topic{Name: "b", ID: ID{3}, Partitions: 3},
		Topic{Name: "c", ID: ID{2}, Partitions: 3},
		Topic{Name: "b", ID: ID{2}, Partitions: 2},
		Topic{Name: "../c", ID: ID{3}, Partitions: 1},
		RemoveTopic{ID: ID{1}},
		ProducerIDs{Next: -1},
		rule("\xff"),
		Quota{Values: map[string]float64{"producer_byte_rate": math.NaN()}},
	} {
		if err := s.Apply(t.Context(), rule("good"), bad); !errors.Is(err, ErrInvalid) || contents(s.Image()) != before {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if apply(t, s, rule("good")); told != 1 {
		t.Errorf("the watcher was told of %d records, want 1", told)
	}
}

func TestAChangeThatTheDiskRefusedStaysAway(t *testing.T) {
	disk, broken := vfs.NewMem(), false
	s := open(t, vfs.Faults(disk, func(op vfs.Op) error {
		if broken && op.Kind == vfs.OpSync {
			return errors.New("broken")
		}
		return nil
	}), "/")
	apply(t, s, ballast)
	broken = true
	if err := s.Apply(t.Context(), rule("a")); !Failed(err) {
		t.Fatal(err)
	}
	if now, later := s.Image().ACLs.Len(), open(t, disk, "/").Image().ACLs.Len(); now+later > 0 {
		t.Errorf("%d ACLs, %d after a restart", now, later)
	}
}

func TestManyChangesWriteFewSnapshots(t *testing.T) {
	testkit.Sequential(t)
	snapshots := 0
	s := open(t, vfs.Faults(vfs.NewMem(), func(op vfs.Op) error {
		if op.Kind == vfs.OpRename {
			snapshots++
		}
		return nil
	}), "/")
	apply(t, s, ballast)
	for i := range 10_000 {
		apply(t, s, rule(fmt.Sprint(i)))
	}
	if snapshots < 4 || snapshots > 12 {
		t.Errorf("%d snapshots, want one for each doubling", snapshots)
	}
}

func TestEarlierReleasesCanOpenOnlyWhatTheyKeepWhole(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, FileName)
	body := `{"clusterId":"c","incarnation":3,"nextProducerId":9000000,"nodeConfigs":{"n":"1"},"clusterConfigs":{"c":"2"},"groupConfigs":{"g":{"k":"3"}},
"topics":[{"name":"t","id":"01000000000000000000000000000000","partitions":2,"born":1,"internal":true,"configs":{"k":"4"}}]}`
	old := fmt.Appendf(nil, "millrace-metadata 1 %08x %d\n%s", crc32.Checksum([]byte(body), castagnoli), len(body), body)
	if err := errors.Join(os.WriteFile(name, old, 0o644), os.WriteFile(name+".spare", make([]byte, 1<<20), 0o644), os.WriteFile(name+".tmp", nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	s := open(t, vfs.OS{}, dir)
	if diff := cmp.Diff(&snapshot{
		ClusterID: "c", Incarnation: 4, NextProducerID: 9_000_000, Offset: 2,
		Topics:      []Topic{{Name: "t", ID: ID{1}, Partitions: 2, Born: 1, Internal: true, Configs: map[string]string{"k": "4"}}},
		NodeConfigs: map[string]string{"n": "1"}, ClusterConfigs: map[string]string{"c": "2"},
		GroupConfigs: map[string]map[string]string{"g": {"k": "3"}}, ClientMetrics: map[string]map[string]string{},
	}, snapshotOf(s.Image())); diff != "" {
		t.Error(diff)
	}
	wantVersion := func(v int) {
		t.Helper()
		for _, n := range []string{name, name + ".spare"} {
			if info, err := os.Stat(n); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != private {
				t.Errorf("others may read %s (%v)", n, err)
			}
		}
		if b, err := os.ReadFile(name); !bytes.HasPrefix(b, fmt.Appendf(nil, "%s %d ", magic, v)) {
			t.Errorf("the file begins with %.20q (%v), want version %d", b, err, v)
		}
	}
	wantVersion(1)
	apply(t, s, rule("a"))
	wantVersion(2)
	apply(t, s, RemoveACL{rule("a")}, ballast)
	wantVersion(2)
	s.Close()
	wantVersion(1)
}

// fileWithChanges returns a file with a line for each record of oneOfEach.
func fileWithChanges(t testing.TB) []byte {
	b, _, err := encodeSnapshot(&Image{ClusterID: "c"}, 0)
	for _, r := range oneOfEach {
		change, cerr := encodeChange([]Record{r})
		b, err = append(b, change...), errors.Join(err, cerr)
	}
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestDamageBeforeTheLastChangeIsRefused(t *testing.T) {
	testkit.Sequential(t)
	b := fileWithChanges(t)
	for i := range bytes.LastIndexByte(b, '\n') {
		b[i] ^= 1
		if _, _, err := decodeFile(b); err == nil {
			t.Errorf("a wrong bit in byte %d was not noticed", i)
		}
		b[i] ^= 1
	}
}

func FuzzMetadataFile(f *testing.F) {
	f.Add(fileWithChanges(f))
	f.Add([]byte("millrace-metadata 1 00000000 0\n"))
	f.Fuzz(func(t *testing.T, src []byte) {
		m, _, err := decodeFile(src)
		if err != nil {
			return
		}
		b, _, err := encodeSnapshot(m, 0)
		if err != nil {
			t.Fatal(err)
		}
		if again, _, err := decodeFile(b); err != nil || contents(again) != contents(m) {
			t.Fatalf("an accepted file does not survive a round trip: %v", err)
		}
	})
}
