// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
	"github.com/millrace/millrace/broker/internal/requesttest"
	"github.com/millrace/millrace/internal/kafka/acl"
)

var rewrite = flag.Bool("rewrite", false, "write the table of docs/reference/authorization.md anew")

// announcedKeys returns the keys and versions that a broker answers.
func announcedKeys(c *client) []kmsg.ApiVersionsResponseApiKey {
	keys := do[*kmsg.ApiVersionsResponse](c, kmsg.NewPtrApiVersionsRequest()).ApiKeys
	keys[kmsg.Produce].MinVersion = 3
	return keys
}

// eachSample sends all samples of a key, the newest version first.
func eachSample(c *client, k kmsg.ApiVersionsResponseApiKey, n requesttest.Names, answered func(requesttest.Sample, kmsg.Response)) {
	for v := k.MaxVersion; v >= k.MinVersion; v-- {
		for _, s := range requesttest.Samples(kmsg.Key(k.ApiKey), v, n) {
			if s.Key() == kmsg.ShareAcknowledge.Int16() { // it needs a session
				do[kmsg.Response](c, requesttest.Usual(kmsg.ShareFetch, v, n))
			}
			answered(s, do[kmsg.Response](c, s.Request))
		}
	}
}

// populate makes a topic with a record, groups of each protocol and an open transaction, all of one name.
func populate(c *client, name string) requesttest.Names {
	n := requesttest.Names{Topic: name, TopicID: mustCreate(c, name, 1), Group: name, TxnID: name}
	send := func(key kmsg.Key, version int16) kmsg.Response {
		synctest.Wait() // for coordinators that load
		return do[kmsg.Response](c, requesttest.Usual(key, version, n))
	}
	send(kmsg.DescribeTransactions, 0)
	n.ProducerID = send(kmsg.InitProducerID, 4).(*kmsg.InitProducerIDResponse).ProducerID
	send(kmsg.AddPartitionsToTxn, 3)
	send(kmsg.Produce, 9)
	send(kmsg.OffsetCommit, 8)
	send(kmsg.ConsumerGroupHeartbeat, 1)
	send(kmsg.StreamsGroupHeartbeat, 0)
	send(kmsg.ShareGroupHeartbeat, 1)
	send(kmsg.ShareFetch, 1)
	return n
}

// A checkLog is an authorizer that notes its questions. User:N is refused the resources of type N.
type checkLog struct {
	mu   sync.Mutex
	seen map[kmsg.Key][]string
}

func (l *checkLog) authorize(a broker.Access) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bitField := a.Request == kmsg.DescribeTopicPartitions && a.Operation != kmsg.ACLOperationDescribe; !bitField {
		l.seen[a.Request] = append(l.seen[a.Request], fmt.Sprintf("%v:%v", acl.Operation(a.Operation), acl.Type(a.ResourceType)))
	}
	return a.Principal != "User:"+acl.Type(a.ResourceType).String()
}

func observeChecks(t *testing.T) map[kmsg.Key][]string {
	log := &checkLog{seen: map[kmsg.Key][]string{}}
	checks := map[kmsg.Key][]string{}
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{Authorizer: log.authorize, AutoCreateTopics: true})
		admin := dial(t, b)
		for _, k := range announcedKeys(admin) {
			n := populate(admin, fmt.Sprint("key", k.ApiKey))
			for _, refused := range []string{"Cluster", "Topic", "nothing"} {
				eachSample(dialUser(t, b, refused), k, n, func(requesttest.Sample, kmsg.Response) {})
			}
			checks[kmsg.Key(k.ApiKey)] = slices.Compact(slices.Sorted(slices.Values(log.seen[kmsg.Key(k.ApiKey)])))
		}
	})
	return checks
}

// documentedChecks is a line of testdata/authorization.txt.
type documentedChecks struct {
	want, differences []string
	note              string
}

func readDocumentedChecks(t *testing.T) map[string]documentedChecks {
	text, err := os.ReadFile("testdata/authorization.txt")
	if err != nil {
		t.Fatal(err)
	}
	byKey := map[string]documentedChecks{}
	for _, line := range regexp.MustCompile(`(?m)^(\d+)(.*)`).FindAllStringSubmatch(string(text), -1) {
		parts := strings.Split(line[2]+"||", "|")
		d := documentedChecks{strings.Fields(parts[0]), strings.Fields(parts[1]), strings.TrimSpace(parts[2])}
		for _, change := range d.differences {
			if d.want = slices.DeleteFunc(d.want, func(c string) bool { return change == "-"+c }); change[0] == '+' {
				d.want = append(d.want, change[1:])
			}
		}
		slices.Sort(d.want)
		byKey[line[1]] = d
	}
	return byKey
}

func TestChecksAreThoseThatKafkaDocuments(t *testing.T) {
	const page, rule = "../docs/reference/authorization.md", "|---|\n"
	old, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(old), rule)
	text := []byte(head + rule)
	words := func(checks []string) string { return strings.ReplaceAll(strings.Join(checks, ", "), ":", " on ") }
	observed, documented := observeChecks(t), readDocumentedChecks(t)
	for _, key := range slices.Sorted(maps.Keys(observed)) {
		d, ok := documented[strconv.Itoa(int(key))]
		if !ok || !slices.Equal(observed[key], d.want) {
			t.Errorf("%s (%d) checks %v; testdata/authorization.txt must have a line that says so, and has %v", key.Name(), key, observed[key], d.want)
		}
		text = fmt.Appendf(text, "| %d | %s | %s | %s | %s |\n", key, key.Name(), words(observed[key]), words(d.differences), d.note)
	}
	if *rewrite {
		if err := os.WriteFile(page, text, 0o644); err != nil {
			t.Fatal(err)
		}
	} else if diff := cmp.Diff(string(old), string(text)); diff != "" {
		t.Errorf("%s is out of date, run this test with -rewrite:\n%s", page, diff)
	}
}

func TestAUserWithoutRightsIsRefusedAndLearnsNothing(t *testing.T) {
	documented := readDocumentedChecks(t)
	silent := regexp.MustCompile(requesttest.Everything + "$|^DescribeLogDirs v[12],") // lists, and answers without a code
	refusal := regexp.MustCompile(`"ErrorCode":(29|30|31|53),("ErrorMessage":"[^"]*User:guest needs \w+ on |"([^E]|E[^r]))`)
	synctest.Test(t, func(t *testing.T) {
		b := open(t, broker.Config{ACLs: true, AutoCreateTopics: true})
		admin, guest := dial(t, b), dialUser(t, b, "guest")
		answers := func(n requesttest.Names) map[string]string {
			synctest.Wait()
			all := map[string]string{}
			for _, k := range announcedKeys(guest) {
				if len(documented[strconv.Itoa(int(k.ApiKey))].want) == 0 {
					continue
				}
				eachSample(guest, k, n, func(s requesttest.Sample, resp kmsg.Response) {
					text, _ := json.Marshal(resp)
					if s.GetVersion() < k.MaxVersion { // it may lack the field
						text = bytes.ReplaceAll(text, []byte(`"ErrorMessage":null,`), nil)
					}
					all[fmt.Sprintf("%s v%d, %s", kmsg.NameForKey(k.ApiKey), s.GetVersion(), s.Label)] = string(text)
				})
			}
			return all
		}
		byName := requesttest.Names{Topic: "secret", TopicID: topicID{1}, Group: "secret", TxnID: "secret"}
		missing := answers(byName)
		id := populate(admin, "secret").TopicID
		if diff := cmp.Diff(missing, answers(byName)); diff != "" {
			t.Errorf("the answers tell whether resources are missing (-) or exist (+):\n%s", diff)
		}
		for what, answer := range answers(requesttest.Names{Topic: "other", TopicID: id, Group: "other", TxnID: "other"}) {
			if strings.Contains(answer, "secret") || !silent.MatchString(what) && !refusal.MatchString(answer) {
				t.Errorf("%s: want a refusal that names no other resource, got %s", what, answer)
			}
		}
		if got := readAll(admin, "secret"); len(got) != 1 {
			t.Errorf("the topic has the records %q after refused requests", got)
		}
	})
}
