// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/millrace/millrace"
	"github.com/millrace/millrace/broker"
)

func TestThePageOfAccessShowsUsersACLsAndQuotasAsText(t *testing.T) {
	node, err := broker.Open(t.Context(), broker.Config{Listen: "127.0.0.1:0", ACLs: true, AllowEveryoneIfNoACL: true, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = node.Close() })
	s := openWith(t, shopTopology(), "", func(cfg *millrace.Config) { cfg.Brokers, cfg.Listen, cfg.Partitions = node.Bootstrap(), "", 4 })
	adm, name := kadm.NewClient(s.client), "<b>billing</b>"
	var errs [3]error
	_, errs[0] = adm.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "s3cret"}})
	_, errs[1] = adm.CreateACLs(t.Context(), kadm.NewACLs().Deny("User:"+name).Topics("audit-").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite))
	_, errs[2] = adm.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &name}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20}},
	}})
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	doc := description(t, s.ConsoleURL())
	answered(t, doc, s.ConsoleURL(), "/api/access", "search=billing", "application/json", doc.Components.Schemas["Access"].Value, 200)
	b := openBrowser(t)
	for _, width := range []int64{1280, 390} {
		b.show(s.ConsoleURL()+"#/access", `document.body.innerText.split("`+name+`").length == 4`, width, "access")
	}
}
