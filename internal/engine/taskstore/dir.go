// SPDX-License-Identifier: Apache-2.0

package taskstore

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/millrace/millrace/internal/engine/assign"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// ErrInUse reports that another process is using the same data directory.
var ErrInUse = errors.New("the data directory is in use by another process")

func inUse(dir string, err error) error {
	if errors.Is(err, vfs.ErrLocked) {
		return fmt.Errorf("%s: %w", dir, ErrInUse)
	}
	return err
}

// A Dir is the data directory of an application:
//
//	<app>.lock                   locked while a process uses the directory
//	<app>.instance               the instance id, by which a restart rejoins as the same group member
//	<app>.starts                 the number of consecutive starts that exited early
//	<cluster id>/<app>/<task>/   the stores of a task
//
// The lock keeps the instance id unique. With in-memory stores there is neither a lock nor an id.
type Dir struct {
	Path       string // "" for in-memory stores
	app        string
	lock       io.Closer
	Instance   string
	EarlyExits int // consecutive earlier starts that ended before they called ResetStarts
}

// OpenDir creates and locks the data directory at path, and counts this start. It fails with [ErrInUse] if another
// process has the lock. An empty path stands for in-memory stores.
func OpenDir(path, app string) (*Dir, error) {
	d := &Dir{Path: path, app: app}
	if path == "" {
		return d, nil
	}
	if err := os.MkdirAll(path, vfs.PrivateDir); err != nil {
		return nil, fmt.Errorf("make the data directory: %w", err)
	}
	var err error
	if d.lock, err = (vfs.OS{}).Lock(filepath.Join(path, app+".lock")); err != nil {
		return nil, inUse(path, err)
	}
	if d.Instance, err = instanceID(filepath.Join(path, app+".instance"), app); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := d.removeSnapshots(); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	d.EarlyExits = d.countStart()
	return d, nil
}

// instanceID reads the instance id from file, or creates one atomically.
func instanceID(file, app string) (string, error) {
	b, err := os.ReadFile(file)
	if id := strings.TrimSpace(string(b)); err == nil && ValidInstanceID(id) {
		return id, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the instance id: %w", err)
	}
	id := app + "-" + rand.Text()
	tmp := file + ".tmp"
	if err := os.WriteFile(tmp, []byte(id+"\n"), vfs.PrivateFile); err != nil {
		return "", fmt.Errorf("write the instance id: %w", err)
	}
	if err := os.Rename(tmp, file); err != nil {
		return "", fmt.Errorf("write the instance id: %w", err)
	}
	return id, nil
}

// ValidInstanceID reports whether brokers accept id as a group instance id. The rule is that of topic names.
func ValidInstanceID(id string) bool {
	return id != "" && len(id) <= 249 && plainName(id)
}

func plainName(s string) bool {
	for _, r := range s {
		ok := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r)
		if !ok {
			return false
		}
	}
	return s != "" && s != "." && s != ".."
}

// Task returns the directory of a task, relative to Path. The cluster id comes from the network, so it is hex-encoded
// unless it is a plain name.
func (d *Dir) Task(cluster string, id assign.TaskID) string {
	return filepath.Join(clusterDir(cluster), d.app, id.String())
}

// Tasks returns the tasks that have a directory.
func (d *Dir) Tasks(cluster string) []assign.TaskID {
	if d.Path == "" {
		return nil
	}
	entries, err := os.ReadDir(filepath.Join(d.Path, clusterDir(cluster), d.app))
	if err != nil {
		return nil // there are none, or opening a task will report the error
	}
	var ids []assign.TaskID
	for _, e := range entries {
		at := strings.LastIndexByte(e.Name(), '-')
		n, err := strconv.ParseInt(e.Name()[at+1:], 10, 32)
		if id := (assign.TaskID{Sub: e.Name()[:max(at, 0)], Partition: int32(n)}); err == nil && id.String() == e.Name() {
			ids = append(ids, id)
		}
	}
	return ids
}

// Global returns the directory of a global table, relative to Path. Its suffix "-global" keeps it distinct from the
// directories of tasks.
func (d *Dir) Global(cluster, topic string) string {
	return filepath.Join(clusterDir(cluster), d.app, topic+"-global")
}

func clusterDir(cluster string) string {
	switch {
	case cluster == "":
		return "no-cluster-id"
	case plainName(cluster) && len(cluster) <= 100:
		return cluster
	}
	return "hex-" + hex.EncodeToString([]byte(cluster[:min(len(cluster), 100)]))
}

// OtherClusters returns the directories that hold this application's state for other clusters.
func (d *Dir) OtherClusters(cluster string) ([]string, error) {
	if d.Path == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(d.Path)
	if err != nil {
		return nil, fmt.Errorf("list the data directory: %w", err)
	}
	var others []string
	for _, e := range entries {
		if !e.IsDir() || e.Name() == clusterDir(cluster) {
			continue
		}
		dir := filepath.Join(d.Path, e.Name(), d.app)
		if info, err := os.Stat(dir); err == nil && info.IsDir() {
			others = append(others, dir)
		}
	}
	return others, nil
}

// RemoveState deletes an application's stores for one cluster from the data directory at path. It returns the deleted
// directory, or "" if there is none. With dry set it deletes nothing. It fails with [ErrInUse] if the application is
// running.
func RemoveState(path, app, cluster string, dry bool) (string, error) {
	if !plainName(app) {
		return "", fmt.Errorf("application name %q is not a valid directory name", app)
	}
	dir := filepath.Join(path, clusterDir(cluster), app)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", fmt.Errorf("look for state: %w", err)
	}
	lock, err := (vfs.OS{}).Lock(filepath.Join(path, app+".lock"))
	if err != nil {
		return "", inUse(path, err)
	}
	if !dry {
		err = os.RemoveAll(dir)
	}
	if err := errors.Join(err, lock.Close()); err != nil {
		return "", fmt.Errorf("delete state: %w", err)
	}
	return dir, nil
}

// Close releases the lock.
func (d *Dir) Close() error {
	if d.lock == nil {
		return nil
	}
	return d.lock.Close()
}

// snapshotMark follows the application's name in the name of a checkpoint directory, which is a temporary copy of
// stores for a snapshot. Application names cannot contain the mark.
const snapshotMark = "~"

// removeSnapshots removes the checkpoints that a killed process has left. Their hard links would keep obsolete files on
// disk.
func (d *Dir) removeSnapshots() error {
	entries, err := os.ReadDir(d.Path)
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), d.app+snapshotMark) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(d.Path, e.Name())))
		}
	}
	if err != nil {
		return fmt.Errorf("remove the files of an earlier snapshot: %w", err)
	}
	return nil
}

// NewSnapshotPath returns an unused path for the checkpoint of a snapshot. OpenDir removes whatever a killed process
// has left at such paths.
func (d *Dir) NewSnapshotPath() string { return filepath.Join(d.Path, d.app+snapshotMark+rand.Text()) }

// Size returns the total bytes of the files below a directory, given relative to Path. It ignores files that disappear
// meanwhile.
func (d *Dir) Size(path string) (sum int64) {
	_ = filepath.WalkDir(filepath.Join(d.Path, path), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return nil
		}
		if info, err := e.Info(); err == nil {
			sum += info.Size()
		}
		return nil
	})
	return sum
}
