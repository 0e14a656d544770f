// SPDX-License-Identifier: Apache-2.0

package admin_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/millrace/millrace/cmd/millrace/internal/cli/clitest"
)

func TestAppRescale(t *testing.T) {
	f, dir := clitest.Broker(t), t.TempDir()
	says := func(line, want string) {
		t.Helper()
		out, err := run(t, f, line)
		if got := strings.Join(strings.Fields(fmt.Sprint(out, err)), " "); !strings.Contains(got, want) {
			t.Errorf("%s: %q, want %q in it", line, got, want)
		}
	}
	says("app rescale shop --partitions 4", "nothing is known of application shop")
	says("topics create orders totals --partitions 2", "created")
	if err := f.Admin(t.Context(), func(ctx context.Context, _ *kadm.Client, cl *kgo.Client) error {
		return cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("tea")}).FirstErr()
	}); err != nil {
		t.Fatal(err)
	}
	stop := runShop(t, f, dir, 1)
	says("app rescale shop --partitions 4", "has 1 members")
	says("app rescale shop --partitions 4 --dry-run", "nothing was changed")
	stop()
	says("app rescale shop --partitions 0", "must be from 1 to 10000")
	says("app rescale shop --partitions 4 --partitioner md5", "must be one of")
	says("app rescale shop --partitions 4", "orders input 2 4 0 shop-by-value-repartition repartition 2 4 0 shop-counts-changelog changelog 2 4 1")
	says("app rescale shop --partitions 4", "nothing has to move")
	says("app reset shop", "is deleted")
	says("app rescale shop --partitions 3", "no state to move")
	says("app rescale shop --partitions 3 --rewrite-inputs", "pass --ordered-by-timestamp")
	says("app rescale shop --partitions 3 --rewrite-inputs --ordered-by-timestamp", "orders input 4 3 1")
	runShop(t, f, dir, 2)()
}
