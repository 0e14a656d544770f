// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/sys/vfs"
)

func TestAReplicaThatWasDamagedAfterACleanStopErasesNothingFromWholeOnes(t *testing.T) {
	halve := func(disk vfs.FS, dir string) error {
		f, err := disk.OpenFile(dir+"/00000000000000000000.log", os.O_RDWR, 0)
		if err != nil {
			return err
		}
		size, err := f.Size()
		return errors.Join(err, f.Truncate(size/2), f.Close(), disk.Remove(dir+"/checkpoint"))
	}
	empty := func(disk vfs.FS, dir string) error {
		return errors.Join(disk.RemoveAll(dir), disk.MkdirAll(dir, 0o755))
	}
	for name, damage := range map[string]func(disk vfs.FS, dir string) error{"halved": halve, "emptied": empty, "an older copy": nil} {
		for _, minISR := range []string{"1", "2"} {
			t.Run(name+"/min.insync.replicas="+minISR, func(t *testing.T) {
				inCluster(t, func(t *testing.T, s *site) {
					s.create("t", map[string]string{"min.insync.replicas": minISR}, []int32{1, 2, 3})
					dir := fmt.Sprintf("/data/topics/%x/0", s.brokers[1].TopicID("t"))
					mustProduce(s.at(1), "t", "a")
					s.stop(1)
					copyFiles(s, s.disks[1], dir, "/copy")
					s.start(1)
					s.awaitState(1, "t", "leader 2 of [1 2 3], isr [1 2 3]")
					mustProduce(s.at(2), "t", "b")
					s.stop(2)
					s.awaitState(1, "t", "leader 1 of [1 2 3], isr [1 3]")
					s.stop(3)
					s.stop(1)
					if damage == nil {
						s.must(errors.Join(s.disks[1].RemoveAll(dir), s.disks[1].Rename("/copy", dir)))
					} else {
						s.must(damage(s.disks[1], dir))
					}
					s.start(1, 2)
					time.Sleep(10 * time.Second)
					s.start(3)
					await(t, true, func() bool { return strings.HasSuffix(s.state(1, "t"), "isr [1 2 3]") })
					s.stop(2)
					s.start(2)
					s.stop(3)
					s.awaitRecords(1, "t", "a", "b")
				})
			})
		}
	}
}

func copyFiles(s *site, disk vfs.FS, from, to string) {
	s.t.Helper()
	entries, err := disk.ReadDir(from)
	s.must(errors.Join(err, disk.MkdirAll(to, 0o755)))
	for _, e := range entries {
		f, err := disk.OpenFile(from+"/"+e.Name(), os.O_RDONLY, 0)
		s.must(err)
		size, err := f.Size()
		s.must(err)
		content := make([]byte, size)
		_, err = f.ReadAt(content, 0)
		s.must(errors.Join(err, f.Close(), vfs.WriteFile(disk, to+"/"+e.Name(), content)))
	}
}

func TestAfterACleanStopOfAllBrokersTheLastOneLeadsAtOnce(t *testing.T) {
	inCluster(t, func(t *testing.T, s *site) {
		s.create("t", nil, all3)
		mustProduce(s.at(1), "t", "a")
		s.stop(2)
		s.stop(3)
		s.stop(1)
		s.start(1, 2)
		s.awaitRecords(1, "t", "a")
	})
}
