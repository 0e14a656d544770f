// SPDX-License-Identifier: Apache-2.0

// Package savepoint copies one moment of an application from its cluster to a directory, and back into a cluster.
//
// A savepoint is a cut across all tasks: their changelogs, their committed offsets, the records that wait in
// repartition topics, and the ends of the outputs. All of that is read from the cluster, so it does not depend on the
// stores' backend. docs/reference/savepoint.md describes the format. Package restore returns an application to a
// savepoint.
//
//	savepoint.go   the manifest
//	records.go     the files of records
//	survey.go      finds the application's topics
//	take.go        copies them, and fixes the cut
//	reuse.go       continues the files of the previous savepoint
//	load.go        writes a savepoint into a cluster
package savepoint

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/internal/engine/kafkaio"
	"github.com/millrace/millrace/internal/engine/layout"
	"github.com/millrace/millrace/internal/engine/task"
	"github.com/millrace/millrace/internal/engine/topicadmin"
	"github.com/millrace/millrace/internal/kafka/topicidentity"
	"github.com/millrace/millrace/internal/plan"
	"github.com/millrace/millrace/internal/sys/vfs"
)

const (
	// Subdirectory is where a snapshot's directory has its savepoints, one for each application.
	Subdirectory = "savepoint"
	manifestName = "savepoint.json"
	version      = 1
)

// ErrDamaged reports that a file of a savepoint is missing or has changed.
var ErrDamaged = errors.New("the savepoint is damaged")

// A Savepoint describes one moment of an application. The records are in files next to it.
type Savepoint struct {
	Application string         `json:"application"`
	Cluster     string         `json:"cluster"` // its id
	Time        time.Time      `json:"time"`
	Layout      *layout.Layout `json:"layout"`
	Topics      []*Topic       `json:"topics"`
	// Others lists the other topics of the cluster, to tell them from those that a later version creates.
	Others []string `json:"others"`

	dir string
}

// A Role is the purpose of a topic in the application.
type Role string

// The roles.
const (
	Changelog   Role = "changelog"
	Repartition Role = "repartition"
	Input       Role = "input"
	Output      Role = "output"
	ReadBack    Role = "read-back" // an output that is an input too
)

// IsInternal reports whether the topic belongs to the application alone.
func (r Role) IsInternal() bool { return r == Changelog || r == Repartition }

// IsRead reports whether the application commits offsets for the topic.
func (r Role) IsRead() bool { return r == Repartition || r == Input || r == ReadBack }

// IsOutput reports whether the application writes the topic for others.
func (r Role) IsOutput() bool { return r == Output || r == ReadBack }

// IsInternal reports whether a topic is named like an internal topic of an application.
func IsInternal(app, topic string) bool {
	return strings.HasPrefix(topic, app+"-") && (&plan.Plan{App: app}).Private(topic)
}

// A Topic is a topic at the moment of a savepoint.
type Topic struct {
	Name string   `json:"name"`
	ID   [16]byte `json:"id"`
	Role Role     `json:"role"`
	// Whole is true if all records are copied, because compaction may remove them: in changelogs and compacted outputs.
	Whole      bool                `json:"whole,omitzero"`
	Settings   topicadmin.Settings `json:"settings,omitzero"` // of an internal topic
	Partitions []Partition         `json:"partitions"`
}

// A Partition is a partition at the moment of a savepoint.
type Partition struct {
	// Start and End are the range of the log.
	Start     int64   `json:"start"`
	End       int64   `json:"end"`
	Committed *Offset `json:"committed,omitzero"`
	// Witness is the record before the committed offset of an input that has no topic id.
	Witness topicidentity.Record `json:"witness,omitzero"`
	// Epoch is the leader epoch of the last record that was copied, or -1.
	Epoch int32  `json:"epoch"`
	Files []File `json:"files,omitzero"`
}

// An Offset is a committed offset.
type Offset struct {
	Offset   int64  `json:"offset"`
	Epoch    int32  `json:"epoch"`
	Metadata string `json:"metadata"`
}

// origin returns where the partition's reader goes on.
func (p *Partition) origin() task.Origin {
	if p.Committed == nil {
		return task.Origin{Position: task.Position{Offset: p.Start}}
	}
	return task.Origin{Position: task.Position{Offset: p.Committed.Offset}, Metadata: p.Committed.Metadata}
}

// Parts lists the topic's partitions.
func (t *Topic) Parts() []kafkaio.Partition {
	return kafkaio.Partitions(t.Name, int32(len(t.Partitions)))
}

// Topic returns the topic with a name, or nil.
func (s *Savepoint) Topic(name string) *Topic {
	if i := slices.IndexFunc(s.Topics, func(t *Topic) bool { return t.Name == name }); i >= 0 {
		return s.Topics[i]
	}
	return nil
}

// Existed reports whether the cluster had a topic at the moment of the savepoint.
func (s *Savepoint) Existed(name string) bool {
	return s.Topic(name) != nil || slices.Contains(s.Others, name)
}

// Files lists the files of records.
func (s *Savepoint) Files() (all []File) {
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			all = append(all, p.Files...)
		}
	}
	return all
}

// A manifest is the content of savepoint.json.
type manifest struct {
	Version   int             `json:"version"`
	CRC       uint32          `json:"crc32c"` // of Savepoint without white space
	Savepoint json.RawMessage `json:"savepoint"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// path returns the directory of an application's savepoint within the directory of a snapshot.
func path(dir, app string) (string, error) {
	if err := plan.CheckName(app); err != nil || !filepath.IsLocal(app) || app == "." {
		return "", fmt.Errorf("%q is not the name of an application", app)
	}
	return filepath.Join(dir, Subdirectory, app), nil
}

// Open reads the manifest of an application's savepoint, given the directory of a snapshot. [Savepoint.Verify] checks
// the other files.
func Open(dir, app string) (*Savepoint, error) {
	own, err := path(dir, app)
	if err != nil {
		return nil, err
	}
	name := filepath.Join(own, manifestName)
	text, err := os.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, explainAbsence(dir, app)
	}
	if err != nil {
		return nil, err
	}
	s, err := decode(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if s.Application != app {
		return nil, fmt.Errorf("%s is a savepoint of application %q, not of %s", name, s.Application, app)
	}
	s.dir = own
	return s, nil
}

func explainAbsence(dir, app string) error {
	if _, err := os.Stat(dir); err != nil {
		return err
	}
	if others, _ := fs.Glob(os.DirFS(dir), Subdirectory+"/*/"+manifestName); len(others) > 0 {
		return fmt.Errorf("%s has no savepoint of application %s, but one of %q", dir, app, filepath.Base(filepath.Dir(others[0])))
	}
	if files, _ := fs.Glob(os.DirFS(dir), "state/*/"+app); len(files) > 0 {
		return fmt.Errorf("%s has only store files of %s, and no savepoint: an older release took the snapshot, or the command did not reach the cluster. "+
			"The files can speed up a start, but the application cannot go back to them", dir, app)
	}
	return fmt.Errorf("%s has no savepoint: \"millrace app snapshot\" takes one", dir)
}

func decode(text []byte) (*Savepoint, error) {
	var m manifest
	var compact bytes.Buffer
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if m.Version != version {
		return nil, fmt.Errorf("the savepoint has version %d, and this release reads version %d", m.Version, version)
	}
	if err := json.Compact(&compact, m.Savepoint); err != nil || crc32.Checksum(compact.Bytes(), castagnoli) != m.CRC {
		return nil, fmt.Errorf("%w: the checksum differs", ErrDamaged)
	}
	s := new(Savepoint)
	if err := json.Unmarshal(m.Savepoint, s); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	if !s.isValid() {
		return nil, fmt.Errorf("%w: it lacks a part, or names a topic or a file that cannot belong to it", ErrDamaged)
	}
	return s, nil
}

// isValid reports whether s can be used without reading outside its directory, or replacing the topics of others.
func (s *Savepoint) isValid() bool {
	return s.Layout != nil && s.Layout.Outputs != nil &&
		!slices.ContainsFunc(s.Topics, func(t *Topic) bool {
			return t == nil || len(t.Partitions) == 0 || t.Role.IsInternal() && !IsInternal(s.Application, t.Name)
		}) &&
		!slices.ContainsFunc(s.Files(), func(f File) bool { return !filepath.IsLocal(f.Name) })
}

func (s *Savepoint) encode() ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	return json.MarshalIndent(manifest{version, crc32.Checksum(text, castagnoli), text}, "", " ")
}

// publish replaces the previous savepoint of the directory, in one step.
func (s *Savepoint) publish() error {
	text, err := s.encode()
	if err != nil {
		return err
	}
	disk, name := vfs.OS{}, filepath.Join(s.dir, manifestName)
	if err := vfs.WriteFileMode(disk, name+".new", text, vfs.PrivateFile); err != nil {
		return err
	}
	if err := disk.SyncDir(s.dir); err != nil { // the names of the files must be durable before the manifest
		return err
	}
	if err := disk.Rename(name+".new", name); err != nil {
		return err
	}
	parent := filepath.Dir(s.dir)
	return errors.Join(disk.SyncDir(s.dir), disk.SyncDir(parent), disk.SyncDir(filepath.Dir(parent)))
}
