// SPDX-License-Identifier: Apache-2.0

package doctor_test

import (
	"context"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
	"github.com/millrace/millrace/cmd/millrace/internal/doctor"
	"github.com/millrace/millrace/internal/testkit"
)

// A group without members whose records wait is told of with a command, and the end of the process says so too.
func TestAGroupOfAClusterIsLookedAt(t *testing.T) {
	f := clitest.Broker(t)
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	err := f.Admin(ctx, func(ctx context.Context, adm *kadm.Client, cl *kgo.Client) error {
		if _, err := adm.CreateTopic(ctx, 1, 1, nil, "orders"); err != nil {
			return err
		}
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}).FirstErr(); err != nil {
			return err
		}
		var at kadm.Offsets
		at.AddOffset("orders", 0, 1, -1)
		return adm.CommitAllOffsets(ctx, "billing", at)
	})
	if err != nil {
		t.Fatal(err)
	}
	cmd := doctor.New(f)
	var out strings.Builder
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	cmd.SetArgs([]string{"--group", "billing"})
	if err := cmd.ExecuteContext(ctx); err == nil {
		t.Error("the doctor finds nothing wrong")
	}
	if want := "group billing has no members, and a lag of 1 record\n  -> start the consumers"; !strings.Contains(out.String(), want) {
		t.Errorf("it says\n%swant %q", out.String(), want)
	}
}
