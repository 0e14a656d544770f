// SPDX-License-Identifier: Apache-2.0

package mysql

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	proto "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
)

const firstPos = 4 // the position of the first event in a log file

// A binlog reads the binary log as a replica does, on the caller's goroutine. It replaces the BinlogSyncer of go-mysql,
// which has two flaws: BinlogSyncer can't report when the server is idle, and it closes its connection with a KILL
// statement that may hit another client's connection after a server restart.
type binlog struct {
	server *server
	id     uint32       // the replica's server id; the server closes any earlier connection with the same id
	idle   func() error // called when the server has nothing to send; see socket

	conn   *conn
	parser *replication.BinlogParser
	at     point  // the log position after the last event
	stamp  string // identifies the log file at.File by the server that created it and the time
	ended  bool   // the last event was a clean end of file

	unpacked []*replication.BinlogEvent // the rest of a compressed transaction
	bodies   [][]byte                   // the row data of events that are parsed but not yet returned
}

// An event is a binary log event. If it is a rows event, the field rows holds its row data, not yet decoded.
type event struct {
	*replication.BinlogEvent
	rows []byte
}

// open connects, and positions the reader so that [binlog.next] returns the first event after the position from.
func (b *binlog) open(ctx context.Context, from point) (err error) {
	b.close()
	if b.conn, err = b.server.dialer.dial(ctx); err != nil {
		return err
	}
	b.conn.socket.idle, b.conn.socket.timeout = b.idle, b.server.dialer.timeout
	b.at, b.stamp, b.unpacked, b.bodies = from, "", nil, nil
	if from.Pos > math.MaxUint32 { // the request has only 32 bits for a position, so read the file from its start
		b.at.Pos = firstPos
	}
	b.newParser()
	err = b.request()
	for err == nil && (b.stamp == "" || b.at.before(from)) {
		_, err = b.next(ctx)
	}
	return err
}

func (b *binlog) close() {
	if b.conn != nil {
		b.conn.close()
		b.conn = nil
	}
}

func (b *binlog) newParser() {
	b.parser = replication.NewBinlogParser()
	if b.conn.mariaDB() {
		b.parser.SetFlavor(proto.MariaDBFlavor)
	}
	b.parser.SetVerifyChecksum(true)
	b.parser.SetTimestampStringLocation(time.UTC)
	b.parser.SetRenderJSONAsMySQLText(true)
	b.parser.SetPayloadDecoderConcurrency(1)
	b.parser.SetRowsEventDecodeFunc(func(e *replication.RowsEvent, data []byte) error {
		n, err := e.DecodeHeader(data)
		b.bodies = append(b.bodies, data[n:])
		return err
	})
}

// request sends COM_BINLOG_DUMP.
//
//	command byte | pos uint32 | flags uint16 | id uint32 | file
func (b *binlog) request() error {
	err := b.conn.exec(fmt.Sprintf("SET @master_binlog_checksum = 'NONE', @source_binlog_checksum = 'NONE', @mariadb_slave_capability = 4, "+
		"@master_heartbeat_period = %d, @source_heartbeat_period = %[1]d", min(b.server.dialer.timeout/4, 5*time.Second)))
	if err != nil {
		return err
	}
	var flags uint16
	// Request the annotation events too. From MariaDB 11.4 on, events lack their position, so the reader must see every
	// event and add up their sizes.
	if b.conn.mariaDB() {
		flags = replication.BINLOG_SEND_ANNOTATE_ROWS_EVENT
	}
	packet := binary.LittleEndian.AppendUint32([]byte{0, 0, 0, 0, proto.COM_BINLOG_DUMP}, uint32(b.at.Pos))
	packet = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint16(packet, flags), b.id)
	b.conn.client.ResetSequence()
	return b.conn.client.WritePacket(append(packet, b.at.File...))
}

// next waits for an event. It leaves out heartbeats and rotations, and unpacks compressed transactions.
func (b *binlog) next(ctx context.Context) (event, error) {
	for len(b.unpacked) == 0 {
		e, err := b.read()
		if code(err) == proto.ER_MASTER_FATAL_ERROR_READING_BINLOG && strings.Contains(err.Error(), "truncated in the middle of event") {
			return b.skipTorn(ctx, err)
		}
		if err != nil {
			return event{}, fmt.Errorf("read the binary log at %v: %w", b.at, err)
		}
		switch body := e.Event.(type) {
		case *replication.HeartbeatEvent:
		case *replication.RotateEvent:
			b.rotate(point{string(body.NextLogName), body.Position}, e.Header.Timestamp != 0)
		case *replication.TransactionPayloadEvent:
			b.advance(e.Header)
			b.unpacked = body.Events
		default:
			b.advance(e.Header)
			return b.withRows(e), nil
		}
	}
	e := b.unpacked[0]
	b.unpacked = b.unpacked[1:]
	return b.withRows(e), nil
}

func (b *binlog) withRows(e *replication.BinlogEvent) event {
	if _, ok := e.Event.(*replication.RowsEvent); !ok {
		return event{e, nil}
	}
	rows := b.bodies[0]
	b.bodies = b.bodies[1:]
	return event{e, rows}
}

func (b *binlog) read() (e *replication.BinlogEvent, err error) {
	packet, err := b.conn.client.ReadPacket()
	switch {
	case err != nil:
		return nil, b.conn.explain(err)
	case len(packet) > 0 && packet[0] == proto.ERR_HEADER:
		return nil, b.conn.client.HandleErrorPacket(packet)
	case len(packet) == 0 || packet[0] != proto.OK_HEADER:
		return nil, errors.New("the server has stopped sending it")
	}
	defer func() {
		if cause := recover(); cause != nil { // the parser trusts the lengths in an event
			err = fmt.Errorf("malformed event: %v", cause)
		}
	}()
	e, err = b.parser.Parse(packet[1:])
	// Shorten the error, whose text contains all the event's data.
	if bad, ok := errors.AsType[*replication.EventError](err); ok {
		err = fmt.Errorf("malformed %v: %s", bad.Header.EventType, bad.Err)
	}
	return e, err
}

// advance moves past an event. The header has the low 32 bits of the event's end position, or 0.
func (b *binlog) advance(h *replication.EventHeader) {
	describes := h.EventType == replication.FORMAT_DESCRIPTION_EVENT
	if describes {
		b.stamp = fmt.Sprintf("server %d at %s", h.ServerID, time.Unix(int64(h.Timestamp), 0).UTC().Format(time.RFC3339))
	}
	b.ended = h.EventType == replication.STOP_EVENT
	end := b.at.Pos + uint64(h.EventSize)
	if h.LogPos == uint32(end) || h.LogPos == 0 && !describes && h.Flags&replication.LOG_EVENT_ARTIFICIAL_F == 0 {
		b.at.Pos = end
	} else {
		b.at.Pos = max(b.at.Pos, uint64(h.LogPos))
	}
}

// rotate switches to another log file. The flag logged means that the rotate event is stored at the end of the old
// file. Otherwise the server has generated the event only for this reader.
func (b *binlog) rotate(to point, logged bool) {
	if to.File == b.at.File {
		return
	}
	if !logged && !b.ended && b.server.settings["sync_binlog"] != "1" {
		b.server.log.Warn("the server has crashed, and its sync_binlog is not 1: if its machine went down, the binary log may lack "+
			"committed changes; delete the connector's offsets to take new snapshots", "end", b.at)
	}
	b.at = to
}

// skipTorn continues in the next file after a partial event, which MariaDB was writing when it crashed. The server has
// rolled that transaction back, but has left it in the log. skipTorn returns an empty format description event, which
// tells the caller that a new file has begun.
func (b *binlog) skipTorn(ctx context.Context, cause error) (event, error) {
	files, err := b.server.logFiles()
	i := slices.IndexFunc(files, func(end point) bool { return end.File == b.at.File })
	if err != nil || i < 0 || i == len(files)-1 {
		return event{}, errors.Join(fmt.Errorf("read the binary log at %v: %w", b.at, cause), err)
	}
	b.server.log.Warn("the binary log ends in half a transaction, as after a crash: continuing with the next file", "end", b.at)
	b.rotate(point{files[i+1].File, firstPos}, false)
	first := &replication.BinlogEvent{Header: &replication.EventHeader{}, Event: &replication.FormatDescriptionEvent{}}
	return event{first, nil}, b.open(ctx, b.at)
}
