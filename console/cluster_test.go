// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/console"
	"github.com/millrace/millrace/console/internal/cluster"
	"github.com/millrace/millrace/internal/kafka/admin/replicas"
	"github.com/millrace/millrace/internal/testkit/brokertest"
)

// served asks a console for a path, and reports whether it has answered without a problem.
func served[T any](t *testing.T, c *console.Console, path string) (answer T, ok bool) {
	t.Helper()
	w := httptest.NewRecorder()
	c.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
	return answer, w.Code == http.StatusOK && json.Unmarshal(w.Body.Bytes(), &answer) == nil
}

func TestPagesShowAClusterWithABrokerDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		brokers := brokertest.NewCluster(t)
		options := []kgo.Opt{kgo.SeedBrokers(strings.Split(brokertest.Seeds, ",")...), kgo.Dialer(brokers.Dial)}
		client, err := kgo.NewClient(options...)
		must(client, err)
		defer client.Close()
		adm := kadm.NewClient(client)
		must(adm.CreateTopic(t.Context(), 3, 3, nil, "orders"))
		must(adm.CreateTopic(t.Context(), 3, 1, nil, "solo"))
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("one")}).First())
		c, err := console.ForCluster("", options...)
		must(c, err)
		defer c.Close()

		var o cluster.Overview
		await := func(what string, is func() bool) {
			t.Helper()
			brokertest.Await(t, what, func() (ok bool) {
				o, ok = served[cluster.Overview](t, c, "/api/cluster")
				return ok && o.Error == "" && is()
			})
		}
		await("all is well", func() bool {
			return len(o.Brokers) == 3 && len(o.Quorum.Members) == 3 && o.Partitions >= 6 && o.Offline.Total+o.UnderReplicated.Total+o.Moving.Total == 0
		})
		down := o.Quorum.Controller
		brokers.Stop(down)
		await("the broker is missed", func() bool {
			return o.Brokers[down-1].Fenced && o.Quorum.Controller != down && o.Offline.Total == 1 && o.UnderReplicated.Total >= 3
		})
		offline := o.Offline.Items[0]
		must(adm.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"solo": {offline.Partition: {o.Quorum.Controller}}}))
		await("the move shows", func() bool {
			return slices.ContainsFunc(o.Moving.Items, func(p *replicas.Partition) bool {
				return p.Topic == "solo" && slices.Equal(p.Move.Removing, []int32{down})
			})
		})

		topics, _ := served[cluster.Page[cluster.Topic]](t, c, "/api/topics")
		if n := len(topics.Items); n < 2 || topics.Items[n-2].Records != 1 || topics.Items[n-1].Records != -1 {
			t.Errorf("the topics are %+v, want the size of orders, and none of solo", topics.Items)
		}
		if d, ok := served[cluster.Detail](t, c, "/api/topics/solo"); !ok || d.Partitions[offline.Partition].Leader != replicas.NoBroker {
			t.Errorf("solo is %+v, want a partition without a leader", d)
		}
		must(nil, adm.CommitAllOffsets(t.Context(), "g", kadm.Offsets{"solo": {(offline.Partition + 1) % 3: {Topic: "solo", Partition: (offline.Partition + 1) % 3, LeaderEpoch: -1}}}))
		if g, _ := served[cluster.Page[cluster.Group]](t, c, "/api/groups"); len(g.Items) != 1 || g.Items[0].Unknown != 1 {
			t.Errorf("the groups are %+v, want one whose lag is unknown in one partition", g.Items)
		}
		for _, path := range []string{"/api/topics/orders/records", "/api/groups", "/api/transactions", "/api/access", "/api/subjects", "/api/connectors", "/api/mirrors"} {
			if _, ok := served[any](t, c, path); !ok {
				t.Errorf("%s has no answer", path)
			}
		}
	})
}
