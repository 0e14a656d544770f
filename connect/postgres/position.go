// SPDX-License-Identifier: Apache-2.0

package postgres

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/jackc/pglogrepl"

	"github.com/millrace/millrace/connect"
)

// An lsn is a position in the write-ahead log. In JSON it has PostgreSQL's notation.
type lsn uint64

func (l lsn) String() string { return pglogrepl.LSN(l).String() }

func (l lsn) MarshalText() ([]byte, error) { return []byte(l.String()), nil }

func (l *lsn) UnmarshalText(text []byte) error {
	parsed, err := pglogrepl.ParseLSN(string(text))
	*l = lsn(parsed)
	return err
}

// A position records how much of the replication stream was sent.
type position struct {
	System string `json:"system"`
	timeline
	LSN lsn `json:"lsn"` // all transactions that commit before this LSN were sent
	// Next and Done describe a transaction that was partly sent. Next is its commit LSN, and Done is the number of its
	// changes that were sent. The source skips these changes after a restart, when the server resends the whole
	// transaction.
	Next lsn   `json:"next,omitempty"`
	Done int64 `json:"done,omitempty"`
}

// reach records that everything before point was sent.
func (p *position) reach(point lsn) {
	if p.LSN = max(p.LSN, point); p.LSN > p.Next {
		p.Next, p.Done = 0, 0
	}
}

// A state describes a table as it was last sent to its topic. By comparing the state with the catalog, the source finds
// out whether the table needs a new snapshot. See [table] for the meaning of the fields.
type state struct {
	Stale      bool   `json:"stale,omitempty"` // the table needs a snapshot
	OID        uint32 `json:"oid"`
	Member     uint32 `json:"member,omitempty"`
	KeyID      uint32 `json:"key,omitempty"`
	File       uint32 `json:"file,omitempty"`
	Attributes int64  `json:"attributes,omitempty"`
	Drops      int    `json:"drops,omitempty"`  // table.Dropped + 1; 0 in an old state that lacks the count
	Shape      digest `json:"shape,omitzero"`   // the columns in the catalog
	Columns    digest `json:"columns,omitzero"` // the columns of the last event
	Partitions digest `json:"partitions,omitzero"`
	Labels     digest `json:"labels,omitzero"`
	Fields     digest `json:"fields,omitzero"`
	Derived    digest `json:"derived,omitzero"`
	// Excluded lists the columns left out of the table's events. They stay out until the next snapshot, even if the
	// options no longer exclude them. Otherwise a column that was dropped, and therefore removed from the options,
	// would leak from the unread part of the stream.
	Excluded nameSet `json:"excluded,omitempty"`
}

func stateOf(t *table) state {
	return state{
		OID: t.OID, Member: t.Member, KeyID: t.KeyID, File: t.File, Attributes: t.Attributes, Drops: t.Dropped + 1,
		Shape: digestOf(t.Columns), Columns: digestOf(signature(t.Columns, t.key())),
		Partitions: digestOf(files(t.Partitions)), Labels: digestOf(t.Labels), Fields: digestOf(t.Fields),
		Derived: digestOf(t.Derived), Excluded: t.Excluded,
	}
}

// onlyAddedNulls reports whether t still has the columns that s describes, and any added columns started as NULL in all
// rows. It returns false if any column was dropped, because an added column could have the same name. It does not
// detect a rewrite of the table, which can also fill an added column.
func (s state) onlyAddedNulls(t *table) bool {
	if !extends(t.Columns, s.Shape) || !extends(signature(t.Columns, t.key()), s.Columns) {
		return false
	}
	added := t.Columns[s.Shape[0]:]
	if s.Drops != t.Dropped+1 {
		return s.Drops == 0 && len(added) == 0
	}
	return !slices.ContainsFunc(added, func(c column) bool { return slices.Contains(t.Filled, c.Name) || slices.Contains(t.Key, c.Name) })
}

// signature returns the column properties that both the catalog and the stream provide.
func signature(columns []column, key []string) (all []string) {
	for _, c := range columns {
		all = append(all, fmt.Sprint(identifier(c.Name), c.Type, c.Modifier, slices.Contains(key, c.Name)))
	}
	return all
}

func files(partitions []storage) (all [][2]uint32) {
	for _, p := range partitions {
		all = append(all, [2]uint32{p.OID, p.File})
	}
	return all
}

// A digest summarizes a list by its length and its checksum.
type digest [2]uint32

func digestOf[T any](list []T) digest {
	sum := crc32.NewIEEE()
	for _, item := range list {
		_, _ = fmt.Fprintf(sum, "%v\x00", item) // writing to a hash never fails
	}
	return digest{uint32(len(list)), sum.Sum32()}
}

// extends reports whether list begins with the items that d summarizes.
func extends[T any](list []T, d digest) bool {
	return int64(d[0]) <= int64(len(list)) && digestOf(list[:d[0]]) == d
}

// An offsetStore keeps the source's positions in its [connect.Output], under several keys ([connect.Part]). There is
// one key for the stream's position, one for each table's state, and one for the list of tables.
type offsetStore struct {
	out        connect.Output
	stream     connect.Part
	index      connect.Part
	at, marked position
	tables     map[name]state
}

type index struct {
	Tables []name `json:"tables"`
}

func partOf(n name) connect.Part { return connect.PartOf("table", n.key()) }

// load reads the positions, and reports whether the stream has one.
func (o *offsetStore) load(out connect.Output, prefix string) (found bool, err error) {
	*o = offsetStore{out: out, stream: connect.PartOf("server", prefix), index: connect.PartOf("tables", "all"), tables: map[name]state{}}
	var list index
	if _, err := out.Position(o.index, &list); err != nil {
		return false, err
	}
	for _, n := range list.Tables {
		var s state
		if _, err := out.Position(partOf(n), &s); err != nil {
			return false, err
		}
		o.tables[n] = s
	}
	found, err = out.Position(o.stream, &o.at)
	o.marked = o.at
	return found, err
}

// mark passes the stream's position to [connect.Output.Mark], if the position has changed.
func (o *offsetStore) mark() error {
	if o.at == o.marked {
		return nil
	}
	o.marked = o.at
	return o.out.Mark(o.stream, o.at)
}

func (o *offsetStore) commit() error {
	if err := o.mark(); err != nil {
		return err
	}
	return o.out.Commit()
}

// Each of the following methods may commit. Call mark first, so that the stream's position matches the records sent.

// register adds tables to the list. A new table gets an empty state, whose zero OID makes the source take a snapshot.
func (o *offsetStore) register(names ...name) error {
	known := len(o.tables)
	for _, n := range names {
		if _, ok := o.tables[n]; !ok {
			o.tables[n] = state{}
		}
	}
	if len(o.tables) == known {
		return nil
	}
	return o.markIndex()
}

// set stores the state of a registered table.
func (o *offsetStore) set(n name, s state) error {
	if o.tables[n] == s {
		return nil
	}
	o.tables[n] = s
	return o.out.Mark(partOf(n), s)
}

// markStale records that a table needs a snapshot, if the table is registered.
func (o *offsetStore) markStale(n name) error {
	s, ok := o.tables[n]
	if !ok {
		return nil
	}
	s.Stale = true
	return o.set(n, s)
}

// forget removes the tables for which the function gone returns true.
func (o *offsetStore) forget(gone func(name) bool) error {
	known := len(o.tables)
	for _, n := range o.names() {
		if !gone(n) {
			continue
		}
		delete(o.tables, n)
		if err := o.out.Mark(partOf(n), nil); err != nil {
			return err
		}
	}
	if len(o.tables) == known {
		return nil
	}
	return o.markIndex()
}

// hasSent reports whether the snapshot of at least one table has been completed.
func (o *offsetStore) hasSent() bool {
	return slices.ContainsFunc(o.names(), func(n name) bool { return o.tables[n].Shape != digest{} })
}

func (o *offsetStore) markIndex() error { return o.out.Mark(o.index, index{o.names()}) }

func (o *offsetStore) names() []name {
	return slices.SortedFunc(maps.Keys(o.tables), func(a, b name) int {
		return cmp.Or(cmp.Compare(a.Schema, b.Schema), cmp.Compare(a.Table, b.Table))
	})
}
