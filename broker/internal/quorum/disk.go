// SPDX-License-Identifier: Apache-2.0

package quorum

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/millrace/millrace/broker/internal/control"
	"github.com/millrace/millrace/broker/internal/meta"
	"github.com/millrace/millrace/internal/sys/vfs"
)

// The metadata file of a member is text: [meta.ClusterHeader], then a line for each save, then zeros.
//
//	<CRC-32C of the JSON, hex> <JSON of a save>\n
//
// Each line is synced before the next is written. The zeros reserve space for further lines, so that topics can be
// deleted when the disk is full. docs/reference/metadata.md describes the fields.
const (
	defaultCompactBytes = 2 << 20
	private             = 0o600 // the file contains password-derived credentials
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A save is one atomic write, stored as one line. Its fields are applied in the order of their declaration.
type save struct {
	Self     *control.Identity `json:"self,omitempty"`
	Snapshot *savedSnapshot    `json:"snapshot,omitempty"` // replaces all entries
	Entries  []savedEntry      `json:"entries,omitempty"`  // replace the stored entries from their first index on
	State    *savedState       `json:"state,omitempty"`
}

type savedSnapshot struct {
	Index    uint64          `json:"index"`
	Term     uint64          `json:"term"`
	Voters   []uint64        `json:"voters"`
	Learners []uint64        `json:"learners,omitempty"`
	Image    json.RawMessage `json:"image"`
}

type savedEntry struct {
	Index uint64           `json:"index"`
	Term  uint64           `json:"term"`
	Type  raftpb.EntryType `json:"type,omitempty"`
	Data  []byte           `json:"data,omitempty"`
}

type savedState struct {
	Term   uint64 `json:"term"`
	Vote   uint64 `json:"vote,omitempty"`
	Commit uint64 `json:"commit"`
}

func saveOf(snapshot *raftpb.Snapshot, entries []*raftpb.Entry, state *raftpb.HardState) *save {
	s := new(save)
	if !raft.IsEmptySnap(snapshot) {
		m := snapshot.GetMetadata()
		s.Snapshot = &savedSnapshot{m.GetIndex(), m.GetTerm(), m.GetConfState().GetVoters(), m.GetConfState().GetLearners(), snapshot.GetData()}
	}
	for _, e := range entries {
		s.Entries = append(s.Entries, savedEntry{e.GetIndex(), e.GetTerm(), e.GetType(), e.GetData()})
	}
	if !raft.IsEmptyHardState(state) {
		s.State = &savedState{state.GetTerm(), state.GetVote(), state.GetCommit()}
	}
	return s
}

func (s *savedSnapshot) raft() *raftpb.Snapshot {
	members := &raftpb.ConfState{Voters: s.Voters, Learners: s.Learners}
	return &raftpb.Snapshot{Data: s.Image, Metadata: &raftpb.SnapshotMetadata{Index: &s.Index, Term: &s.Term, ConfState: members}}
}

// A Disk stores a member's identity and Raft's log, in the metadata file and in memory.
type Disk struct {
	Self control.Identity
	// The file is rewritten when the lines after its snapshot exceed both CompactBytes and the size of the snapshot.
	// Half of CompactBytes is preallocated.
	CompactBytes int

	fs     vfs.FS
	name   string
	memory *raft.MemoryStorage
	single bool // the file belongs to a single broker

	end, size int  // the end of the lines, and the file's size; 0 if the file is missing or a single broker's
	torn      int  // the position up to which a torn write may have overwritten the zeros
	compacted int  // where the lines ended just after the last snapshot
	dirDirty  bool // the directory was not synced since the file was replaced
}

// OpenDisk reads the metadata file of a data directory. If the file is missing or does not belong to a cluster member,
// the Disk is empty, and the last argument becomes the directory's id. The Disk then writes nothing until it is used.
func OpenDisk(fsys vfs.FS, dir string, directory uint64) (*Disk, error) {
	d := &Disk{
		Self: control.Identity{Directory: directory}, CompactBytes: defaultCompactBytes,
		fs: fsys, name: filepath.Join(dir, meta.FileName), memory: raft.NewMemoryStorage(),
	}
	b, err := readAll(fsys, d.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("read metadata: %w", err)
	case meta.OfSingleBroker(b):
		d.single = true
	default:
		if err := d.load(b); err != nil {
			return nil, fmt.Errorf("%s is damaged: %w; with an empty data directory the broker copies all data from the other brokers", d.name, err)
		}
		if err := d.sync(); err != nil {
			return nil, fmt.Errorf("sync metadata: %w", err)
		}
	}
	return d, nil
}

// sync flushes data that a killed process may have left in the page cache. Raft acknowledges the loaded entries to
// other nodes, so they must be durable.
func (d *Disk) sync() error {
	f, err := d.fs.OpenFile(d.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), d.syncDir())
}

func readAll(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, 0, size))
}

// load applies the lines of the file, and stops at the first line that a crash has torn.
func (d *Disk) load(b []byte) error {
	if !bytes.HasPrefix(b, []byte(meta.ClusterHeader)) {
		return fmt.Errorf("it has %d bytes and no header", len(b))
	}
	d.size, d.end = len(b), len(meta.ClusterHeader)
	b = bytes.TrimRight(b, "\x00")
	d.torn, d.dirDirty, d.Self = len(b), true, control.Identity{}
	whole := true
	for line := range bytes.Lines(b[d.end:]) {
		s, ok := decodeLine(line)
		if whole = whole && ok; ok && !whole {
			return fmt.Errorf("the line at byte %d does not match its CRC-32C, and is not the last", d.end)
		}
		if !ok {
			continue
		}
		if err := d.apply(s); err != nil {
			return fmt.Errorf("the line at byte %d: %w", d.end, err)
		}
		if d.end += len(line); s.Snapshot != nil {
			d.compacted = d.end
		}
	}
	if d.Self.Directory == 0 {
		return errors.New("its first line is missing")
	}
	return nil
}

func encodeLine(s *save) ([]byte, error) {
	b, err := json.Marshal(s)
	return fmt.Appendf(nil, "%08x %s\n", crc32.Checksum(b, castagnoli), b), err
}

func decodeLine(line []byte) (*save, bool) {
	sum, rest, _ := bytes.Cut(line, []byte(" "))
	body, ended := bytes.CutSuffix(rest, []byte("\n"))
	s := new(save)
	return s, ended && string(sum) == fmt.Sprintf("%08x", crc32.Checksum(body, castagnoli)) && json.Unmarshal(body, s) == nil
}

// apply applies s to the in-memory state.
func (d *Disk) apply(s *save) error {
	if s.Self != nil {
		d.Self = *s.Self
	}
	if s.Snapshot != nil {
		if err := d.memory.ApplySnapshot(s.Snapshot.raft()); err != nil {
			return err
		}
	}
	for _, e := range s.Entries {
		if e.Index > d.lastIndex()+1 {
			return fmt.Errorf("entry %d follows entry %d", e.Index, d.lastIndex())
		}
		if err := d.memory.Append([]*raftpb.Entry{{Index: &e.Index, Term: &e.Term, Type: &e.Type, Data: e.Data}}); err != nil {
			return err
		}
	}
	if t := s.State; t != nil {
		if t.Commit > d.lastIndex() {
			return fmt.Errorf("entry %d is committed, but the last is %d", t.Commit, d.lastIndex())
		}
		return d.memory.SetHardState(&raftpb.HardState{Term: &t.Term, Vote: &t.Vote, Commit: &t.Commit})
	}
	return nil
}

func (d *Disk) lastIndex() uint64 {
	last, _ := d.memory.LastIndex() // never fails
	return last
}

// Member reports whether the directory has been used for a cluster.
func (d *Disk) Member() bool { return d.size > 0 }

// Single reports whether the directory has the data of a single broker.
func (d *Disk) Single() bool { return d.single }

// Found creates a cluster: it makes the directory the only member, with m as the metadata.
func (d *Disk) Found(m *meta.Image) error {
	image, err := meta.EncodeImage(m)
	if err != nil {
		return err
	}
	s := &save{
		Self:     &d.Self,
		Snapshot: &savedSnapshot{Index: 1, Term: 1, Voters: []uint64{d.Self.Directory}, Image: image},
		State:    &savedState{Term: 1, Commit: 1},
	}
	if err := d.replace(s); err != nil {
		return fmt.Errorf("save metadata: %w", err)
	}
	d.single = false
	return d.apply(s)
}

// MarkClean records a clean stop: the broker has synced and closed all its logs. epoch is its broker epoch, logs is the
// number of logs, and ends is the sum of their end offsets.
func (d *Disk) MarkClean(epoch int64, logs int, ends int64) error {
	self := d.Self
	self.CleanEpoch, self.CleanLogs, self.CleanEnds, self.DamagedEpoch = epoch, logs, ends, 0
	return d.save(&save{Self: &self})
}

// save makes s durable, and then applies it to the in-memory state.
func (d *Disk) save(s *save) error {
	write := d.append
	if !d.Member() {
		write = d.replace
	}
	if err := write(s); err != nil {
		return fmt.Errorf("save metadata: %w", err)
	}
	return d.apply(s)
}

func (d *Disk) append(s *save) (err error) {
	line, err := encodeLine(s)
	if err != nil {
		return err
	}
	if err := d.syncDir(); err != nil {
		return err
	}
	f, err := d.fs.OpenFile(d.name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if d.torn > d.end {
		if err := writeAndSync(f, make([]byte, d.torn-d.end), d.end); err != nil {
			return err
		}
	}
	next := d.end + len(line)
	if room := d.CompactBytes / 2; d.size < next+room/2 {
		n, _ := f.WriteAt(make([]byte, next+room-d.size), int64(d.size)) // on a full disk the line may still fit
		d.size += n
	}
	d.torn = min(next, d.size)
	if err := writeAndSync(f, line, d.end); err != nil {
		return err
	}
	d.end, d.size = next, max(d.size, next)
	return nil
}

func writeAndSync(f vfs.File, b []byte, at int) error {
	if _, err := f.WriteAt(b, int64(at)); err != nil {
		return err
	}
	return f.Sync()
}

// replace atomically replaces the file with one that has s as its only line.
func (d *Disk) replace(s *save) error {
	line, err := encodeLine(s)
	if err != nil {
		return err
	}
	temp := d.name + ".tmp"
	b := slices.Concat([]byte(meta.ClusterHeader), line, make([]byte, d.CompactBytes/2))
	if err := d.fs.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) { // a leftover file might be readable by others
		return err
	}
	if err := vfs.WriteFileMode(d.fs, temp, b, private); err != nil {
		return err
	}
	if err := d.fs.Rename(temp, d.name); err != nil {
		return err
	}
	d.size, d.end, d.torn, d.dirDirty = len(b), len(meta.ClusterHeader)+len(line), 0, true
	d.compacted = d.end
	return d.syncDir()
}

// syncDir makes the last replacement of the file durable. No line may be appended before that.
func (d *Disk) syncDir() error {
	if d.dirDirty {
		if err := d.fs.SyncDir(filepath.Dir(d.name)); err != nil {
			return err
		}
		d.dirDirty = false
	}
	return nil
}

func (d *Disk) wantsSnapshot() bool { return d.end-d.compacted > max(d.CompactBytes, d.compacted) }

// compact replaces the entries that a snapshot covers with that snapshot. After a failure it is not retried until the
// file has grown again.
func (d *Disk) compact(snapshot *raftpb.Snapshot) (err error) {
	index := snapshot.GetMetadata().GetIndex()
	var rest []*raftpb.Entry
	if last := d.lastIndex(); index < last {
		if rest, err = d.memory.Entries(index+1, last+1, math.MaxUint64); err != nil {
			return err
		}
	}
	state, _, _ := d.memory.InitialState() // never fails
	s := saveOf(snapshot, rest, state)
	s.Self, d.compacted = &d.Self, d.end
	if err := d.replace(s); err != nil {
		return err
	}
	if first, _ := d.memory.FirstIndex(); index < first {
		return nil
	}
	return d.memory.Compact(index)
}
