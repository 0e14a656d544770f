// SPDX-License-Identifier: Apache-2.0

package clients_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/internal/testkit"
	"github.com/millrace/millrace/internal/testkit/kafkatest"
)

// An errand is one small job for a new client of a secured broker. With a Group the client
// reads Count records as a member, and commits. Without one it writes them to partition 0, one
// per request, and with a Transaction it commits them under that transactional id.
type errand struct {
	login
	ClientID, Topic, Group, Transaction string

	Count, Size int // of records, and of each value in bytes
	// PauseMs is the time between two records. A client that pauses sends no record
	// twice, so that it fails if the broker closes its connection.
	PauseMs   int
	TimeoutMs int // for clients that retry a refusal
}

// A login is how a client connects, and as whom.
type login struct {
	Addr, Protocol            string
	Mechanism, User, Password string // the password of OAUTHBEARER is the token
	CA, Cert, Key, Store      string // files; Store has the key and the certificate

	tls *tls.Config // the files, read; nil without TLS
}

// write calls send for each record.
func (e errand) write(send func(value []byte) error) error {
	for i := range e.Count {
		if i > 0 {
			<-time.After(time.Duration(e.PauseMs) * time.Millisecond)
		}
		if err := send(bytes.Repeat([]byte("x"), e.Size)); err != nil {
			return err
		}
	}
	return nil
}

// A runner does errands with one kind of client, one at a time.
type runner func(ctx context.Context, e errand) error

// causes find a refusal in the words of any client. The first match counts.
var causes = []struct {
	name  string
	words *regexp.Regexp
}{
	{"transactional id refused", regexp.MustCompile(`(?i)transactional.?id.?authoriz`)},
	{"group refused", regexp.MustCompile(`(?i)group.?authoriz|not authorized to access this group`)},
	{"topic refused", regexp.MustCompile(`(?i)topic.?authoriz|not authorized to access this topic`)},
	{"login refused", regexp.MustCompile(`(?i)sasl.?authentication|authentication.?failed|invalid_token`)},
	{"no coordinator", regexp.MustCompile(`CoordinatorNotFound`)},
	{"unknown topic", regexp.MustCompile(`Unknown Topic`)},
}

// cause is the outcome of an errand: what its client tells the user.
func cause(err error) string {
	if err == nil {
		return "done"
	}
	for _, c := range causes {
		if c.words.MatchString(err.Error()) {
			return c.name
		}
	}
	return "failed"
}

// piped runs a program until the test ends. It reads an errand per line, and
// answers each with a JSON string: the error, or nothing.
func piped(t *testing.T, cmd *exec.Cmd) runner {
	t.Helper()
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	kill := func() { _ = cmd.Process.Kill() }
	t.Cleanup(func() {
		kill()
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("end of standard error:\n%s", stderr.Bytes()[max(0, stderr.Len()-4000):])
		}
	})
	errands, answers := json.NewEncoder(stdin), json.NewDecoder(stdout)
	return func(ctx context.Context, e errand) error {
		defer context.AfterFunc(ctx, kill)()
		var failure string
		if err := errors.Join(errands.Encode(e), answers.Decode(&failure)); err != nil {
			t.Fatalf("no answer to the errand %s: %v", e.ClientID, err)
		}
		if failure != "" {
			return errors.New(failure)
		}
		return nil
	}
}

func pythonErrands(client string) func(*testing.T) runner {
	return func(t *testing.T) runner {
		return piped(t, exec.Command(pythonFrom(t.Context(), t, "python"), "-B", "python/errands.py", client))
	}
}

func kafkaJSErrands(t *testing.T) runner {
	cmd := exec.Command("node", "node/errands.js")
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(nodeFrom(t.Context(), t, "node"), "node_modules"))
	return piped(t, cmd)
}

func javaErrands(t *testing.T) runner {
	return piped(t, kafkatest.Java(t, "java/Errands.java")(filepath.Join(t.TempDir(), "token")))
}

func kcatErrands(t *testing.T) runner {
	testkit.Program(t, "kcat")
	return kcatErrand
}

func kcatErrand(ctx context.Context, e errand) error {
	args := []string{"-b", e.Addr}
	for name, value := range map[string]string{
		"client.id": e.ClientID, "security.protocol": e.Protocol, "transactional.id": e.Transaction,
		"sasl.mechanism": e.Mechanism, "sasl.username": e.User, "sasl.password": e.Password,
		"ssl.ca.location": e.CA, "ssl.certificate.location": e.Cert, "ssl.key.location": e.Key,
	} {
		if value != "" {
			args = append(args, "-X", name+"="+value)
		}
	}
	if e.Group != "" {
		args = append(args, "-X", "auto.offset.reset=earliest", "-c", strconv.Itoa(e.Count), "-G", e.Group, e.Topic)
	} else {
		args = append(args, "-X", "batch.num.messages=1", "-X", "message.timeout.ms="+strconv.Itoa(e.TimeoutMs), "-m", "60", "-P", "-t", e.Topic)
	}
	cmd := exec.CommandContext(ctx, "kcat", args...)
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(strings.Repeat(strings.Repeat("x", e.Size)+"\n", e.Count)), &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w: %s", err, &stderr)
	}
	return nil
}
