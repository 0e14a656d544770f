// SPDX-License-Identifier: Apache-2.0

package difftest

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker/internal/seglog"
)

func transactionCases() []testCase {
	return []testCase{
		{name: "transactional id", key: kmsg.InitProducerID, run: initTransactional},
		{name: "add partitions", key: kmsg.AddPartitionsToTxn, run: addsPartitions},
		{name: "add offsets", key: kmsg.AddOffsetsToTxn, run: addsOffsets},
		{name: "end", key: kmsg.EndTxn, run: endsTransactions},
		// Kafka verifies concurrent writes together, and refuses all with the code for the first one's version.
		{name: "produce in transactions", key: kmsg.Produce, alone: true, run: producesInTransactions},
		{name: "offsets in transactions", key: kmsg.TxnOffsetCommit, alone: true, run: txnOffsets},
		{name: "offsets of members in transactions", key: kmsg.TxnOffsetCommit, run: txnMemberOffsets},
		{name: "describe transactions", key: kmsg.DescribeTransactions, run: describesTransactions},
		{name: "list transactions", key: kmsg.ListTransactions, run: listsTransactions},
		{name: "fetch what is committed", key: kmsg.Fetch, run: fetchesCommitted},
		{name: "offsets of what is committed", key: kmsg.ListOffsets, run: listsCommitted},
		{name: "markers", key: kmsg.WriteTxnMarkers, run: writesMarkers},
	}
}

// noRoll keeps markers, which are of today, in the segment of records of 1970.
var noRoll = []string{"segment.ms", "9000000000000"}

// A transactor is a producer with a transactional id.
type transactor struct {
	s     *script
	id    string
	pid   int64
	epoch int16
	seq   int32
}

func (s *script) transactor(what string) *transactor {
	x := &transactor{s: s, id: s.unique(what)}
	x.init("")
	return x
}

// final sends req until the answer is not that a transaction is about to end: Kafka has clients ask again, ours waits.
func final[Resp kmsg.Response](s *script, label string, req kmsg.Request, code func(Resp) int16) Resp {
	var resp Resp
	s.until("the end of a transaction", func() bool {
		resp = ask[Resp](s, req)
		switch code(resp) {
		case kerr.ConcurrentTransactions.Code, kerr.NotEnoughReplicas.Code, kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
			return false
		}
		return true
	})
	fields := map[string]string{}
	s.flatten(fields, resp)
	s.record(kmsg.NameForKey(req.Key()), req.GetVersion(), label, fields)
	return resp
}

func (x *transactor) initRequest() *kmsg.InitProducerIDRequest {
	req := newProducerID()
	req.TransactionalID = &x.id
	return req
}

func (x *transactor) init(label string) {
	resp := final(x.s, label, x.initRequest(), func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	x.pid, x.epoch, x.seq = resp.ProducerID, resp.ProducerEpoch, 0
}

func (x *transactor) addRequest(topic string, partitions ...int32) *kmsg.AddPartitionsToTxnRequest {
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = x.id, x.pid, x.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	t := kmsg.NewAddPartitionsToTxnRequestTransaction()
	t.TransactionalID, t.ProducerID, t.ProducerEpoch = x.id, x.pid, x.epoch
	t.Topics = []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: topic, Partitions: partitions}}
	req.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{t}
	return req
}

func addCode(r *kmsg.AddPartitionsToTxnResponse) int16 {
	if len(r.Topics) > 0 {
		return r.Topics[0].Partitions[0].ErrorCode
	}
	if len(r.Transactions) > 0 && len(r.Transactions[0].Topics) > 0 {
		return r.Transactions[0].Topics[0].Partitions[0].ErrorCode
	}
	return r.ErrorCode
}

// add makes a partition part of the transaction, as clients did before version 2 of transactions.
func (x *transactor) add(topic string, partition int32) {
	req := x.addRequest(topic, partition)
	if x.s.key != kmsg.AddPartitionsToTxn {
		req.SetVersion(3)
	}
	final(x.s, "", req, addCode)
}

func (x *transactor) endRequest(commit bool) *kmsg.EndTxnRequest {
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = x.id, x.pid, x.epoch, commit
	return req
}

// end ends the transaction as clients of version 1 do, unless the case is about EndTxn, and waits until readers see it.
func (x *transactor) end(label string, commit bool) {
	req := x.endRequest(commit)
	if x.s.key != kmsg.EndTxn {
		req.SetVersion(4)
	}
	resp := final(x.s, label, req, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	if resp.ErrorCode == 0 && req.GetVersion() >= 5 {
		x.pid, x.epoch, x.seq = resp.ProducerID, resp.ProducerEpoch, 0
	}
	x.calm()
}

// calm waits until no transaction of the id is about to end.
func (x *transactor) calm() {
	x.s.until("markers", func() bool {
		switch x.state() {
		case "PrepareCommit", "PrepareAbort":
			return false
		}
		return true
	})
}

func (x *transactor) state() string {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{x.id}
	return ask[*kmsg.DescribeTransactionsResponse](x.s, req).TransactionStates[0].State
}

// batch is the next one of the transaction.
func (x *transactor) batch(values ...string) []byte {
	b := seglog.BuildBatch(recordsAt(1000, values...), seglog.WithProducer(x.pid, x.epoch, x.seq))
	x.seq += int32(len(values))
	return edit(b, func(b []byte) { b[22] |= 16 })
}

func (x *transactor) produceRequest(topic string, partition int32, batch []byte) *kmsg.ProduceRequest {
	req := x.s.produceRequest(-1, topic, partition, batch)
	req.TransactionID = &x.id
	return req
}

func produceCode(r *kmsg.ProduceResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode }

// send appends records to a partition that was added.
func (x *transactor) send(topic string, partition int32, values ...string) {
	req := x.produceRequest(topic, partition, x.batch(values...))
	if x.s.key != kmsg.Produce {
		req.SetVersion(11)
	}
	if code := produceCode(final(x.s, "", req, produceCode)); code != 0 {
		x.s.fail("produce in a transaction: %s", errorName(code))
	}
}

func initTransactional(s *script) {
	x := s.transactor("x")
	x.init("again")
	try := func(label string, pid int64, epoch int16) {
		req := x.initRequest()
		req.ProducerID, req.ProducerEpoch = pid, epoch
		resp := final(s, label, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
		if resp.ErrorCode == 0 {
			x.pid, x.epoch = resp.ProducerID, resp.ProducerEpoch
		}
	}
	if s.version >= 3 {
		pid, epoch := x.pid, x.epoch
		try("goes on", pid, epoch)
		try("goes on, the answer was lost", pid, epoch)
		try("an epoch before that", pid, epoch-1)
		try("an epoch to come", pid, epoch+9)
		try("another producer id", pid+1_000_000, epoch)
	}
	x.add("base", 0)
	x.init("with an open transaction")
	y := &transactor{s: s, id: s.unique("short")}
	req := y.initRequest()
	req.TransactionTimeoutMillis = 0
	s.do("no timeout", req)
	if s.version >= 3 {
		req = y.initRequest()
		req.ProducerID, req.ProducerEpoch = x.pid, 5
		s.do("goes on with an id that nobody knows", req)
	}
}

func addsPartitions(s *script) {
	x := s.transactor("x")
	try := func(label string, change func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction)) {
		req := x.addRequest("base", 0, 1)
		change(req, &req.Transactions[0])
		final(s, label, req, addCode)
	}
	nothing := func(*kmsg.AddPartitionsToTxnRequest, *kmsg.AddPartitionsToTxnRequestTransaction) {}
	verify := func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		t.VerifyOnly = true
	}
	if s.version >= 4 {
		try("verify before", verify)
	}
	try("right", nothing)
	try("again", nothing)
	if s.version >= 4 {
		try("verify", verify)
		try("verify another", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
			t.VerifyOnly = true
			t.Topics[0].Partitions = []int32{1, 2}
		})
	}
	try("old epoch", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.ProducerEpoch, t.ProducerEpoch = x.epoch-1, x.epoch-1
	})
	try("epoch to come", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.ProducerEpoch, t.ProducerEpoch = x.epoch+1, x.epoch+1
	})
	try("another producer", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.ProducerID, t.ProducerID = 1_000_000, 1_000_000
	})
	try("unknown id", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.TransactionalID, t.TransactionalID = "nobody", "nobody"
	})
	try("no id", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.TransactionalID, t.TransactionalID = "", ""
	})
	try("unknown topic", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.Topics = append(r.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: "nowhere", Partitions: []int32{0}})
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: "nowhere", Partitions: []int32{0}})
	})
	try("partition beyond", func(r *kmsg.AddPartitionsToTxnRequest, t *kmsg.AddPartitionsToTxnRequestTransaction) {
		r.Topics[0].Partitions, t.Topics[0].Partitions = []int32{0, 7}, []int32{0, 7}
	})
	x.end("", true)
	try("after the end", nothing)
	x.end("", false)
}

func addsOffsets(s *script) {
	x := s.transactor("x")
	try := func(label string, change func(r *kmsg.AddOffsetsToTxnRequest)) {
		req := kmsg.NewPtrAddOffsetsToTxnRequest()
		req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.pid, x.epoch, s.unique("g")
		change(req)
		final(s, label, req, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	}
	try("right", func(*kmsg.AddOffsetsToTxnRequest) {})
	try("again", func(*kmsg.AddOffsetsToTxnRequest) {})
	try("old epoch", func(r *kmsg.AddOffsetsToTxnRequest) { r.ProducerEpoch-- })
	try("another producer", func(r *kmsg.AddOffsetsToTxnRequest) { r.ProducerID = 1_000_000 })
	try("unknown id", func(r *kmsg.AddOffsetsToTxnRequest) { r.TransactionalID = "nobody" })
	try("no id", func(r *kmsg.AddOffsetsToTxnRequest) { r.TransactionalID = "" })
	x.end("", true)
}

func endsTransactions(s *script) {
	x := s.transactor("x")
	code := func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode }
	try := func(label string, commit bool, change func(r *kmsg.EndTxnRequest)) {
		req := x.endRequest(commit)
		change(req)
		final(s, label, req, code)
		x.calm()
	}
	same := func(*kmsg.EndTxnRequest) {}
	try("commit of nothing", true, same)
	x.add("base", 0)
	try("old epoch", true, func(r *kmsg.EndTxnRequest) { r.ProducerEpoch-- })
	try("epoch to come", true, func(r *kmsg.EndTxnRequest) { r.ProducerEpoch++ })
	try("another producer", true, func(r *kmsg.EndTxnRequest) { r.ProducerID = 1_000_000 })
	try("unknown id", true, func(r *kmsg.EndTxnRequest) { r.TransactionalID = "nobody" })
	try("no id", true, func(r *kmsg.EndTxnRequest) { r.TransactionalID = "" })
	before := *x.endRequest(true)
	x.end("commit", true)
	for _, again := range []struct {
		label  string
		commit bool
	}{{"commit, the answer was lost", true}, {"abort of what is committed", false}} {
		req := before
		req.Version, req.Commit = 0, again.commit
		final(s, again.label, &req, code)
		x.calm()
	}
	x.init("")
	x.add("base", 0)
	before = *x.endRequest(false)
	x.end("abort", false)
	for _, again := range []struct {
		label  string
		commit bool
	}{{"abort, the answer was lost", false}, {"commit of what is aborted", true}} {
		req := before
		req.Version, req.Commit = 0, again.commit
		final(s, again.label, &req, code)
		x.calm()
	}
	x.init("")
	try("abort of nothing", false, same)
}

func (x *transactor) commitRequest(group, topic string, partition int32, offset int64) *kmsg.TxnOffsetCommitRequest {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.pid, x.epoch, group
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic, rt.TopicID = topic, x.s.id(topic)
	rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	rp.Partition, rp.Offset, rp.Metadata = partition, offset, kmsg.StringPtr("note")
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// addOffsets makes a group's offsets part of the transaction.
func (x *transactor) addOffsets(group string) {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = x.id, x.pid, x.epoch, group
	final(x.s, "", req, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
}

func commitCode(r *kmsg.TxnOffsetCommitResponse) int16 {
	if len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
		return 0
	}
	return r.Topics[0].Partitions[0].ErrorCode
}

func txnOffsets(s *script) {
	x, group := s.transactor("x"), s.unique("g")
	s.coordinator(group)
	try := func(label string, change func(r *kmsg.TxnOffsetCommitRequest)) {
		req := x.commitRequest(group, "base", 0, 5)
		change(req)
		final(s, label, req, commitCode)
	}
	part := func(r *kmsg.TxnOffsetCommitRequest) *kmsg.TxnOffsetCommitRequestTopicPartition {
		return &r.Topics[0].Partitions[0]
	}
	if s.version < 4 { // of 4 Kafka gives one of two codes, by chance
		try("not added", func(*kmsg.TxnOffsetCommitRequest) {})
	}
	if s.version < 5 {
		x.addOffsets(group)
	}
	try("right", func(*kmsg.TxnOffsetCommitRequest) {})
	stable := kmsg.NewPtrOffsetFetchRequest()
	stable.SetVersion(9)
	stable.RequireStable = true
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = group
	rt := kmsg.NewOffsetFetchRequestGroupTopic()
	rt.Topic, rt.Partitions = "base", []int32{0, 1}
	rg.Topics = append(rg.Topics, rt)
	stable.Groups = append(stable.Groups, rg)
	s.do("while it is open", stable)
	s.offsetsOf("while it is open, all", group)
	try("unknown topic", func(r *kmsg.TxnOffsetCommitRequest) { r.Topics = x.commitRequest(group, "nowhere", 0, 1).Topics })
	try("partition beyond", func(r *kmsg.TxnOffsetCommitRequest) { part(r).Partition = 3 })
	try("no note", func(r *kmsg.TxnOffsetCommitRequest) { part(r).Metadata = nil })
	if s.version >= 3 {
		try("generation of no group", func(r *kmsg.TxnOffsetCommitRequest) { r.Generation = 3 })
		try("unknown member", func(r *kmsg.TxnOffsetCommitRequest) { r.MemberID = "nobody" })
	}
	try("no group", func(r *kmsg.TxnOffsetCommitRequest) {
		r.Group, r.Topics = "", x.commitRequest(group, "nowhere", 0, 1).Topics
	})
	x.end("", true)
	s.offsetsOf("committed", group)
	if s.version < 5 {
		x.addOffsets(group)
	}
	try("another", func(r *kmsg.TxnOffsetCommitRequest) { part(r).Offset = 9 })
	plain := commitRequest(s, group, "base", 0, 7)
	ask[*kmsg.OffsetCommitResponse](s, plain)
	x.end("", true)
	s.offsetsOf("after a plain commit that was later", group)
	if s.version < 5 {
		x.addOffsets(group)
	}
	try("one more", func(r *kmsg.TxnOffsetCommitRequest) { part(r).Offset = 11 })
	x.end("", false)
	s.offsetsOf("aborted", group)
	try("old epoch", func(r *kmsg.TxnOffsetCommitRequest) { r.ProducerEpoch-- })
	try("unknown id", func(r *kmsg.TxnOffsetCommitRequest) { r.TransactionalID = "nobody" })
	x.end("", false)
}

func txnMemberOffsets(s *script) {
	m, x := s.stable(s.unique("g")), s.transactor("x")
	if s.version < 5 {
		x.addOffsets(m.group)
	}
	try := func(label string, change func(r *kmsg.TxnOffsetCommitRequest)) {
		req := x.commitRequest(m.group, "base", 0, 5)
		of := m.commitRequest(5)
		req.MemberID, req.Generation = of.MemberID, of.Generation
		change(req)
		final(s, label, req, commitCode)
	}
	try("right", func(*kmsg.TxnOffsetCommitRequest) {})
	try("from outside", func(r *kmsg.TxnOffsetCommitRequest) { r.MemberID, r.Generation = "", -1 })
	if s.version >= 3 {
		try("old generation", func(r *kmsg.TxnOffsetCommitRequest) { r.Generation-- })
		try("unknown member", func(r *kmsg.TxnOffsetCommitRequest) { r.MemberID = "nobody" })
		try("unknown instance", func(r *kmsg.TxnOffsetCommitRequest) { r.InstanceID = kmsg.StringPtr("static") })
	}
	x.end("", true)
	s.offsetsOf("committed", m.group)
}

func describesTransactions(s *script) {
	x := s.transactor("x")
	describe := func(label string, ids ...string) {
		req := kmsg.NewPtrDescribeTransactionsRequest()
		req.TransactionalIDs = ids
		s.do(label, req)
	}
	describe("new", x.id)
	x.add("base", 1)
	x.add("base", 0)
	describe("open", x.id, "nobody")
	x.end("", true)
	describe("committed", x.id)
	x.add("base", 0)
	x.end("", false)
	describe("aborted", x.id)
	describe("no id", "")
	describe("nothing")
}

func listsTransactions(s *script) {
	x, y := s.transactor("x"), s.transactor("y")
	y.add("base", 0)
	list := func(label string, change func(r *kmsg.ListTransactionsRequest)) {
		req := kmsg.NewPtrListTransactionsRequest()
		req.ProducerIDFilters = []int64{x.pid, y.pid} // other cases have some too
		change(req)
		s.do(label, req)
	}
	list("both", func(*kmsg.ListTransactionsRequest) {})
	list("open", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Ongoing"} })
	list("unknown state", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Ongoing", "Lost", "Dead"} })
	list("unknown state alone", func(r *kmsg.ListTransactionsRequest) { r.StateFilters = []string{"Lost"} })
	if s.version >= 1 {
		list("open for an hour", func(r *kmsg.ListTransactionsRequest) { r.DurationFilterMillis = 3_600_000 })
	}
	if s.version >= 2 {
		list("by pattern", func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = kmsg.StringPtr(".*-y") })
		list("by a pattern of a part", func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = kmsg.StringPtr("-y") })
		list("bad pattern", func(r *kmsg.ListTransactionsRequest) { r.TransactionalIDPattern = kmsg.StringPtr("(") })
	}
	y.end("", false)
}

func producesInTransactions(s *script) {
	if s.refusesProduce() {
		return
	}
	x, topic := s.transactor("x"), s.unique("t")
	s.createTopic(topic, 2, noRoll...)
	try := func(label string, req *kmsg.ProduceRequest) { final(s, label, req, produceCode) }
	if s.version < 12 {
		try("not added", x.produceRequest(topic, 0, x.batch("lost")))
		x.seq = 0
		x.add(topic, 0)
	}
	first := x.batch("a", "b")
	try("right", x.produceRequest(topic, 0, first))
	try("again", x.produceRequest(topic, 0, first))
	try("second", x.produceRequest(topic, 0, x.batch("c")))
	none := x.produceRequest(topic, 0, x.batch("d"))
	none.TransactionID = nil
	try("without an id", none)
	plain := seglog.BuildBatch(recordsAt(1000, "e"), seglog.WithProducer(x.pid, x.epoch, x.seq-1))
	try("without the bit", x.produceRequest(topic, 0, plain))
	x.end("", true)
	s.do("what came of it", s.fetchRequest(topic, 0, 0))
	old := &transactor{s: s, id: x.id, pid: x.pid, epoch: x.epoch}
	x.init("")
	try("fenced", old.produceRequest(topic, 0, old.batch("x")))
	try("fenced, another partition", old.produceRequest(topic, 1, old.batch("x")))
	stranger := &transactor{s: s, id: "nobody", pid: 1_000_000, epoch: 0}
	try("unknown id", stranger.produceRequest(topic, 1, stranger.batch("x")))
}

// mixedTopic has committed and aborted records, and an open transaction that the caller ends.
func (s *script) mixedTopic() (string, *transactor) {
	topic := s.unique("t")
	s.createTopic(topic, 1, noRoll...)
	x, y := s.transactor("x"), s.transactor("y")
	for i, commit := range []bool{true, false, true} {
		x.add(topic, 0)
		y.add(topic, 0)
		x.send(topic, 0, "x1", "x2")
		y.send(topic, 0, "y1")
		s.fill(topic, 0, batchAt(int64(2000+i), "plain"))
		x.end("", commit)
		y.end("", !commit)
	}
	x.add(topic, 0)
	x.send(topic, 0, "open")
	s.fill(topic, 0, batchAt(9000, "behind"))
	return topic, x
}

func fetchesCommitted(s *script) {
	topic, x := s.mixedTopic()
	for _, level := range []int8{0, 1} {
		for _, offset := range []int64{0, 1, 4, 6, 12, 18, 19, 21} {
			req := s.fetchRequest(topic, 0, offset)
			req.IsolationLevel = level
			s.do(fmt.Sprintf("from %d at level %d", offset, level), req)
		}
	}
	x.end("", false)
}

func listsCommitted(s *script) {
	topic, x := s.mixedTopic()
	for _, level := range []int8{0, 1} {
		for _, ts := range []int64{-1, -2, 1000, 2001, 9000} {
			req := listRequest(topic, 0, ts)
			req.IsolationLevel = level
			s.do(fmt.Sprintf("at %d at level %d", ts, level), req)
		}
	}
	x.end("", false)
}

func writesMarkers(s *script) {
	topic := s.unique("t")
	s.createTopic(topic, 1, noRoll...)
	x := s.transactor("x")
	x.add(topic, 0)
	x.send(topic, 0, "a")
	marker := func(label string, change func(m *kmsg.WriteTxnMarkersRequestMarker)) {
		req := kmsg.NewPtrWriteTxnMarkersRequest()
		m := kmsg.NewWriteTxnMarkersRequestMarker()
		m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch = x.pid, x.epoch, 1000
		m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{0}}}
		change(&m)
		req.Markers = append(req.Markers, m)
		s.do(label, req)
	}
	marker("old epoch", func(m *kmsg.WriteTxnMarkersRequestMarker) { m.ProducerEpoch-- })
	marker("unknown topic", func(m *kmsg.WriteTxnMarkersRequestMarker) { m.Topics[0].Topic = "nowhere" })
	marker("right", func(m *kmsg.WriteTxnMarkersRequestMarker) {})
	marker("old coordinator", func(m *kmsg.WriteTxnMarkersRequestMarker) { m.CoordinatorEpoch = 1 })
	s.do("what came of it", s.fetchRequest(topic, 0, 0))
}
