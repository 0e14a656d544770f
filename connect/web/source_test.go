// SPDX-License-Identifier: Apache-2.0

package web_test

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/connect"
	"github.com/millrace/millrace/connect/web"
	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/connecttest"
)

func TestMain(m *testing.M) { connecttest.Main(m, web.Plugins()) }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// listen runs a source until the test ends, and returns its address.
func listen(t *testing.T, source web.Source, out connect.Output) string {
	t.Helper()
	address := testkit.FreeAddr(t)
	_, source.Listen, _ = net.SplitHostPort(address)
	source, task := must(connect.Complete(source)), connecttest.NewTask(t)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { t.Log("the source has ended:", source.Read(ctx, task.Task, out)) })
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	connecttest.Await(t, "the source listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}

var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// post returns the status and body of the answer, or 0 and the error. headers are names and values.
func post(address, body string, headers ...string) (int, string) {
	req := must(http.NewRequest(http.MethodPost, "http://"+address, strings.NewReader(body)))
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Add(pair[0], pair[1])
	}
	req.Host = req.Header.Get("Host")
	if method := req.Header.Get("Method"); method != "" {
		req.Method = method
	}
	resp, err := client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(text)
}

// texts writes records as their values, with "key=" before those that have one.
func texts(records []connect.Record) (all []string) {
	for _, r := range records {
		if all = append(all, string(r.Value)); r.Key != nil {
			all[len(all)-1] = fmt.Sprintf("%s=%s", r.Key, r.Value)
		}
	}
	return all
}

func zipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	must(io.WriteString(w, text))
	w.Close()
	return b.String()
}

func TestBodiesBecomeRecords(t *testing.T) {
	out := connecttest.NewOutput()
	address := listen(t, web.Source{KeyField: "user.id", KeyHeader: "X-Key", CopyHeaders: []string{"X-Event"}}, out)
	const kind = "Content-Type"
	for _, c := range []struct {
		name, body    string
		headers, want []string
	}{
		{"an object loses its layout", "{\n \"n\": 12345678901234567890.10\n}", []string{kind, "application/json; charset=utf-8"}, []string{`{"n":12345678901234567890.10}`}},
		{"an array is its elements", "\xef\xbb\xbf[1, [2], null]", []string{kind, "application/cloudevents+json"}, []string{"1", "[2]", "null"}},
		{"JSON lines keep their arrays", "[1,2]\r\n\r\n{}\r\n", []string{kind, "application/x-ndjson"}, []string{"[1,2]", "{}"}},
		{"text is its lines", "a\r\n\n{b\nc", []string{kind, "text/plain"}, []string{"a", "{b", "c"}},
		{"curl sends JSON as a form", `{"a":1}{"a":2}`, []string{kind, "application/x-www-form-urlencoded"}, []string{`{"a":1}`, `{"a":2}`}},
		{"other types stay whole", "\x00\n\xff", []string{kind, "image/png"}, []string{"\x00\n\xff"}},
		{"gzip is unpacked", zipped("a\nb"), []string{"Content-Encoding", "gzip"}, []string{"a", "b"}},
		{"nothing is no record", "", nil, nil},
		{
			"keys are of the field, else of the header", `[{"user":{"id":"a\"b"}},{"user":{"id":7}},{"user":1}]`,
			[]string{"X-Key", "k"},
			[]string{`a"b={"user":{"id":"a\"b"}}`, `7={"user":{"id":7}}`, `k={"user":1}`},
		},
	} {
		before := len(out.Records())
		status, answer := post(address, c.body, c.headers...)
		if got := texts(out.Records()[before:]); !slices.Equal(got, c.want) || status != 200 || answer != fmt.Sprintf("{\"records\":%d}\n", len(c.want)) {
			t.Errorf("%s: %d %s with the records %q, want %q", c.name, status, answer, got, c.want)
		}
	}
	post(address, "a", "X-Event", "push", "Cookie", "secret")
	if all := out.Records(); fmt.Sprintf("%s", all[len(all)-1].Headers) != "[{X-Event push}]" {
		t.Errorf("the headers are %s, want X-Event alone", all[len(all)-1].Headers)
	}
}

func TestARefusedRequestLeavesNoRecord(t *testing.T) {
	out := connecttest.NewOutput()
	open := listen(t, web.Source{Path: "/in", MaxRequestBytes: 1000, MaxRecordBytes: 100}, out) + "/in"
	guarded := listen(t, web.Source{Token: "s3cret\n", User: "ann", Password: "pw"}, out)
	for _, c := range []struct {
		address, body string
		headers       []string
		status        int
		reason        string
	}{
		{open, `[1,2,{"a":}]`, nil, 400, "not JSON at byte 10"},
		{open, `[1,2`, nil, 400, "not JSON"},
		{open, "{\"a\":\"\xff\"}", nil, 400, "UTF-8"},
		{open, strings.Repeat("a\n", 501), nil, 413, "max.request.bytes"},
		{open, zipped(strings.Repeat("a\n", 501)), []string{"Content-Encoding", "gzip"}, 413, "max.request.bytes"},
		{open, "a\n" + strings.Repeat("b", 101), nil, 413, "record 2"},
		{open, zipped("a\nb")[:20], []string{"Content-Encoding", "gzip"}, 400, "can't be read"},
		{open, "a", []string{"Content-Encoding", "br"}, 415, "gzip"},
		{open, "a", []string{"Method", "GET"}, 405, "POST"},
		{open + "/other", "a", nil, 404, "path"},
		{open, "a", []string{"Host", "other.example"}, 403, "loopback"},
		{open, "a", []string{"Sec-Fetch-Site", "cross-site"}, 403, "other sites"},
		{guarded, "a", nil, 401, "credentials"},
		{guarded, "a", []string{"Authorization", "Bearer guess"}, 401, "credentials"},
		{"ann:guess@" + guarded, "a", nil, 401, "credentials"},
		{guarded, "", []string{"Authorization", "bearer s3cret", "Host", "proxy.example"}, 200, ""},
		{"ann:pw@" + guarded, "", nil, 200, ""},
	} {
		if status, answer := post(c.address, c.body, c.headers...); status != c.status || !strings.Contains(answer, c.reason) {
			t.Errorf("%.20q with %q: %d %s, want %d %s", c.body, c.headers, status, answer, c.status, c.reason)
		}
	}
	if got := texts(out.Records()); len(got) > 0 {
		t.Errorf("there are the records %q", got)
	}
}

func TestAStalledClientIsRefused(t *testing.T) {
	out := connecttest.NewOutput()
	conn := must(net.Dial("tcp", listen(t, web.Source{Timeout: time.Second}, out)))
	defer conn.Close()
	must(io.WriteString(conn, "POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\na\nb\n"))
	// Without an answer, the time has ended before the headers were read.
	if line, _ := bufio.NewReader(conn).ReadString('\n'); line != "" && !strings.Contains(line, "408") || len(out.Records()) > 0 {
		t.Errorf("the answer is %q with the records %q, want 408 and none", line, texts(out.Records()))
	}
}

// A slowOutput commits when it is told how.
type slowOutput struct {
	connect.Output
	committing chan struct{}
	outcomes   chan error
}

func (o slowOutput) Commit() error {
	o.committing <- struct{}{}
	return <-o.outcomes
}

func TestRequestsShareACommitAndItsFailure(t *testing.T) {
	out := slowOutput{connecttest.NewOutput(), make(chan struct{}), make(chan error)}
	address := listen(t, web.Source{}, out)
	var clients sync.WaitGroup
	var confirmed, unconfirmed atomic.Int64
	for range 20 {
		clients.Go(func() {
			status := http.StatusOK
			for ; status == http.StatusOK; status, _ = post(address, "a") {
				confirmed.Add(1)
			}
			if confirmed.Add(-1); status == http.StatusServiceUnavailable {
				unconfirmed.Add(1)
			}
		})
	}
	for commits := int64(0); confirmed.Load() < commits+100; commits++ { // more requests than commits
		<-out.committing
		<-time.After(time.Millisecond) // the time of a commit
		out.outcomes <- nil
		if commits == 10_000 {
			t.Error("each request has a commit of its own")
			break
		}
	}
	<-out.committing
	out.outcomes <- errors.New("the broker is gone")
	if clients.Wait(); unconfirmed.Load() == 0 {
		t.Error("no client got a 503 for the commit that has failed")
	}
}

// certificate writes that of httptest, which is its own authority and names 127.0.0.1.
func certificate(t *testing.T) (cert, key string) {
	s := httptest.NewUnstartedServer(nil)
	s.StartTLS()
	defer s.Close()
	cert, key = filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	private := must(x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey))
	must(0, os.WriteFile(cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600))
	must(0, os.WriteFile(key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), 0o600))
	return cert, key
}

func TestTheSinkReachesTheSourceOverTLS(t *testing.T) {
	cert, key := certificate(t)
	out := connecttest.NewOutput()
	sink := web.Sink{URL: "https://" + listen(t, web.Source{Cert: cert, Key: key, Token: "s3cret"}, out), Token: "s3cret", BatchSize: 10}
	_, err := write(t, sink, records("", "{}"))
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); !untrusted {
		t.Errorf("without tls.ca the error is %v", err)
	}
	sink.CA = cert
	if _, err := write(t, sink, records("", "{}", "", "1")); err != nil || !slices.Equal(texts(out.Records()), []string{"{}", "1"}) {
		t.Errorf("the records are %q, and the error is %v", texts(out.Records()), err)
	}
	sink.URL, sink.Retries = "https://"+listen(t, web.Source{Cert: cert, Key: key, CA: cert}, out), -1
	if _, err := write(t, sink, records("", "2")); err == nil || len(out.Records()) != 2 {
		t.Errorf("a client without a certificate is served: %v", err)
	}
}

func TestWrongOptionsAreNamed(t *testing.T) {
	for _, c := range []struct{ class, option, value string }{
		{"http-source", "listen", "http://localhost:80"},
		{"http-source", "listen", "99999"},
		{"http-source", "path", "in"},
		{"http-source", "user", "ann"},
		{"http-source", "tls.ca", "ca.pem"},
		{"http-poll", "url", "ann:s3cret@localhost"},
		{"http-poll", "cursor.parameter", "since"},
		{"http-poll", "next.parameter", "page"},
		{"http-sink", "url", "http://${key}/s3cret"},
		{"http-sink", "url", "http://localhost${topic}/"},
		{"http-sink", "url", "http://localhost/${value}"},
		{"http-sink", "behavior.on.null.values", "delete"},
		{"http-sink", "reject.status.codes", "400,503"},
		{"http-sink", "headers.X-Key", "s3cret\r\nOther: 1"},
	} {
		config := map[string]map[string]string{
			"http-source": {"topic": "a", "listen": "8080"},
			"http-poll":   {"topic": "a", "url": "http://localhost"},
			"http-sink":   {"topics": "a", "url": "http://localhost"},
		}[c.class]
		config["connector.class"], config[c.option] = c.class, c.value
		if _, err := web.Plugins().Build("test", config); err == nil || !strings.Contains(err.Error(), c.option) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s with %s=%q: the error is %v, want the option and no secret", c.class, c.option, c.value, err)
		}
	}
}
