// SPDX-License-Identifier: Apache-2.0

package zerocopy

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAProduceRequestInPiecesIsTheClientsOwnInEveryVersion(t *testing.T) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, 1234
	for _, topic := range []string{"orders", "prices"} {
		part := kmsg.ProduceRequestTopic{Topic: topic, TopicID: [16]byte{1, topic[0]}}
		for i, n := range []int{minUncopied, 1, minUncopied - 1, 1 << 20, minUncopied} {
			part.Partitions = append(part.Partitions, kmsg.ProduceRequestTopicPartition{Partition: int32(i), Records: bytes.Repeat([]byte{byte(i + 1)}, n)})
		}
		req.Topics = append(req.Topics, part)
	}
	p := &produce{versionedProduce: versionedProduce{req}}
	for req.Version = 0; req.Version <= p.MaxVersion(); req.Version++ {
		for _, req.TransactionID = range []*string{nil, new("id")} {
			if !bytes.Equal(bytes.Join(p.encode([]byte("head")), nil), req.AppendTo([]byte("head"))) {
				t.Errorf("version %d differs", req.Version)
			}
		}
	}
	with := p.MaxVersion()
	req.Topics[1].TopicID = [16]byte{}
	if without := p.MaxVersion(); with != firstIDs || without != firstIDs-1 {
		t.Errorf("the newest version is %d with all ids, and %d without one", with, without)
	}
}

// A script is a connection that answers with given bytes.
type script struct {
	net.Conn
	answers io.Reader
	written bytes.Buffer
}

func (s *script) Read(b []byte) (int, error)  { return s.answers.Read(b) }
func (s *script) Write(b []byte) (int, error) { return s.written.Write(b) }

func frameOf(id uint32, resp *kmsg.FetchResponse) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 4), id)
	if resp.IsFlexible() {
		b = append(b, 1, 7, 1, 'x') // a tagged field
	}
	b = resp.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

func TestFetchesGoWholeAndTheClientSeesNoLongAnswer(t *testing.T) {
	sizes := []int{minResponse, 10, 1 << 20, maxResponse, 2 * minResponse}
	for _, version := range []int16{4, 11, 12, 17} {
		var pending sync.Map
		var answers, want bytes.Buffer
		peer := &script{answers: iotest.HalfReader(&answers)}
		c, format := newConn(peer, &pending), kmsg.NewRequestFormatter(kmsg.FormatterClientID("mirror"))
		var fetches []*fetch
		for i, n := range sizes { // all are written before one is answered
			f := &fetch{versionedFetch: versionedFetch{&kmsg.FetchRequest{Version: version, MaxBytes: int32(n)}}, ticket: ticket(100 + i)}
			pending.Store(f.ticket, f)
			if _, err := c.Write(format.AppendRequest(nil, f, int32(i))); err != nil {
				t.Fatal(err)
			}
			want.Write(format.AppendRequest(nil, f.FetchRequest, int32(i)))
			answers.Write(frameOf(uint32(i), &kmsg.FetchResponse{Version: version, ThrottleMillis: 7, Topics: []kmsg.FetchResponseTopic{{
				Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: bytes.Repeat([]byte{byte(i)}, n)}},
			}}}))
			fetches = append(fetches, f)
		}
		if !bytes.Equal(peer.written.Bytes(), want.Bytes()) {
			t.Fatalf("version %d: the broker got %x, want %x", version, peer.written.Bytes(), want.Bytes())
		}
		for i, f := range fetches {
			resp, seen := f.ResponseKind(), readFrame(t, c, uint32(i), f.IsFlexible())
			if err := resp.ReadFrom(seen); err != nil {
				t.Fatal(err)
			}
			if past := sizes[i] >= minResponse && sizes[i] < maxResponse; past != (len(seen) <= 1) {
				t.Errorf("version %d: of an answer of %d bytes the client saw %d", version, sizes[i], len(seen))
			}
			if ms, _ := resp.(kmsg.ThrottleResponse).Throttle(); ms != 7 {
				t.Errorf("version %d: the client is throttled for %d ms", version, ms)
			}
		}
		for i, f := range fetches {
			if !bytes.Equal(f.response.Topics[0].Partitions[0].RecordBatches, bytes.Repeat([]byte{byte(i)}, sizes[i])) {
				t.Errorf("version %d: answer %d has other batches", version, i)
			}
			f.response.Release()
		}
	}
}

// readFrame reads an answer as the client does, and returns its body.
func readFrame(t *testing.T, c io.Reader, id uint32, flexible bool) []byte {
	t.Helper()
	var head struct{ Length, ID uint32 }
	if err := binary.Read(c, binary.BigEndian, &head); err != nil || head.ID != id {
		t.Fatalf("answer %d begins with %v: %v", id, head, err)
	}
	body := make([]byte, head.Length-4)
	if _, err := io.ReadFull(c, body); err != nil {
		t.Fatal(err)
	}
	if flexible {
		return body[1+3*body[0]:]
	}
	return body
}

func TestARequestThatWasGivenUpIsNotWritten(t *testing.T) {
	peer := new(script)
	_, err := newConn(peer, new(sync.Map)).Write(kmsg.NewRequestFormatter().AppendRequest(nil, &produce{versionedProduce{kmsg.NewPtrProduceRequest()}, 1}, 0))
	if err == nil || peer.written.Len() > 0 {
		t.Errorf("%d bytes were written, with the error %v", peer.written.Len(), err)
	}
}

func TestOptionsThatAreWrongAreAnError(t *testing.T) {
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	if _, err := Open(nil, kgo.Dialer(dial), kgo.DialTLS()); err == nil {
		t.Error("one of two ways to dial was dropped")
	}
}

func FuzzWhatAnswersNoFetchPassesUnchanged(f *testing.F) {
	f.Add([]byte("HTTP/1.1 400 Bad Request"))
	f.Add([]byte{21, 3, 3, 0, 2, 2, 70})
	f.Add([]byte{0, 0, 0, 0, 0, 0, 0, 5, 0, 0, 0, 1, 0, 0, 0})
	f.Fuzz(func(t *testing.T, stream []byte) {
		got, err := io.ReadAll(newConn(&script{answers: iotest.OneByteReader(bytes.NewReader(stream))}, new(sync.Map)))
		if err != nil || !bytes.Equal(got, stream) {
			t.Errorf("read %x, %v", got, err)
		}
	})
}

func TestReleasedMemoryServesAnswersOfAboutItsSize(t *testing.T) {
	const n = 40 << 20 // above those of other tests
	first := takeMemory(n)
	releaseMemory(first)
	if takeMemory(n/4) == first || takeMemory(2*n) == first {
		t.Error("an answer of another size got the memory")
	}
	if again := takeMemory(n + 100); again != first || len(*again) != n+100 {
		t.Error("the memory was not used again")
	}
	if takeMemory(n) == first {
		t.Error("two answers got the same memory")
	}
}
