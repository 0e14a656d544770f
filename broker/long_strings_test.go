// SPDX-License-Identifier: Apache-2.0

package broker_test

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/broker"
)

var longestString = strings.Repeat("x", math.MaxInt16)

func TestAStringOverTheProtocolsLimitClosesTheConnection(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	req := withVersion(kmsg.NewPtrListGroupsRequest(), 4)
	req.StatesFilter = []string{longestString}
	do[*kmsg.ListGroupsResponse](c, req)

	compact := func(s string) []byte { return append(binary.AppendUvarint(nil, uint64(len(s)+1)), s...) }
	longer := bytes.Replace(frameOf(req, 1)[4:], compact(longestString), compact(longestString+"x"), 1)
	if _, err := c.nc.Write(framed(longer)); err != nil {
		t.Fatal(err)
	}
	c.closed()
}

func TestAnErrorThatQuotesALongValueIsCut(t *testing.T) {
	c := dial(t, open(t, broker.Config{}))
	for _, got := range []kmsg.CreateTopicsResponseTopic{
		create(c, "t", 1, "retention.ms", longestString), create(c, "t", 1, longestString, "1"), create(c, longestString, 1),
	} {
		if got.ErrorCode == 0 || deref(got.ErrorMessage) == "" {
			t.Errorf("code %d, %.200q; want an error and its cause", got.ErrorCode, deref(got.ErrorMessage))
		}
	}
}

func TestAResponseThatCannotBeEncodedClosesOnlyItsConnection(t *testing.T) {
	b := open(t, broker.Config{})
	c, req := dial(t, b), kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: longestString}} // which the error repeats
	c.send(req)
	c.closed()
	metadataOf(dial(t, b), 9)
}
