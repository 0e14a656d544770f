// SPDX-License-Identifier: Apache-2.0

package console_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestThePageOfAShareGroupShowsItsPartitionsAndMembers(t *testing.T) {
	s, b := openShop(t, ""), openBrowser(t)
	cl, err := s.NewClient(kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"), kgo.ClientID("<b>billing"), kgo.FetchMaxWait(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	const ready = `/Share group, Stable, 1 member, [1-9]/.test(document.body.innerText) && document.body.innerText.includes("<b>billing")`
	for _, width := range []int64{1280, 390} {
		b.show(s.ConsoleURL()+"#/groups/workers", ready, width, "share-group")
	}
}
