// SPDX-License-Identifier: Apache-2.0

package kafkaio_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/millrace/millrace/internal/engine/kafkaio"
)

// A strict is a cluster that refuses what it can: topics are created one a request, none
// with a bound on times, and nobody may see configs.
type strict struct {
	mu    sync.Mutex
	asked [][]string // topics of each CreateTopics request
}

func (s *strict) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	go s.serve(ours)
	return theirs, nil
}

// serve answers requests until the client goes.
func (s *strict) serve(c net.Conn) {
	defer c.Close()
	for {
		size := make([]byte, 4)
		if _, err := io.ReadFull(c, size); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size))
		if _, err := io.ReadFull(c, frame); err != nil {
			return
		}
		req := kmsg.RequestForKey(int16(binary.BigEndian.Uint16(frame)))
		req.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body := frame[10+int(binary.BigEndian.Uint16(frame[8:])):] // behind the client's id
		if req.IsFlexible() {
			body = body[1:] // no tags
		}
		if err := req.ReadFrom(body); err != nil {
			return
		}
		out := append(make([]byte, 4), frame[4:8]...)
		if _, hello := req.(*kmsg.ApiVersionsRequest); req.IsFlexible() && !hello {
			out = append(out, 0)
		}
		out = s.answer(req).AppendTo(out)
		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := c.Write(out); err != nil {
			return
		}
	}
}

func (s *strict) answer(req kmsg.Request) kmsg.Response {
	resp := req.ResponseKind()
	resp.SetVersion(req.GetVersion())
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		for key, last := range map[kmsg.Key]int16{kmsg.ApiVersions: 3, kmsg.Metadata: 12, kmsg.CreateTopics: 7, kmsg.DescribeConfigs: 4} {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MaxVersion = key.Int16(), last
			resp.(*kmsg.ApiVersionsResponse).ApiKeys = append(resp.(*kmsg.ApiVersionsResponse).ApiKeys, k)
		}
	case *kmsg.MetadataRequest:
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port = 1, "strict", 9092
		resp.(*kmsg.MetadataResponse).Brokers, resp.(*kmsg.MetadataResponse).ControllerID = append(resp.(*kmsg.MetadataResponse).Brokers, b), 1
	case *kmsg.CreateTopicsRequest:
		s.create(req, resp.(*kmsg.CreateTopicsResponse))
	case *kmsg.DescribeConfigsRequest:
		r := kmsg.NewDescribeConfigsResponseResource()
		r.ResourceType, r.ResourceName, r.ErrorCode = req.Resources[0].ResourceType, req.Resources[0].ResourceName, kerr.TopicAuthorizationFailed.Code
		resp.(*kmsg.DescribeConfigsResponse).Resources = append(resp.(*kmsg.DescribeConfigsResponse).Resources, r)
	}
	return resp
}

func (s *strict) create(req *kmsg.CreateTopicsRequest, resp *kmsg.CreateTopicsResponse) {
	var asked []string
	for i, t := range req.Topics {
		asked = append(asked, t.Topic)
		r := kmsg.NewCreateTopicsResponseTopic()
		r.Topic = t.Topic
		if i > 0 {
			r.ErrorCode = kerr.ThrottlingQuotaExceeded.Code
		}
		if len(t.Configs) > 0 {
			r.ErrorCode, r.ErrorMessage = kerr.PolicyViolation.Code, kmsg.StringPtr("no "+t.Configs[0].Name)
		}
		resp.Topics = append(resp.Topics, r)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked = append(s.asked, asked)
}

func TestTopicsAreCreatedWhereAClusterIsStrict(t *testing.T) {
	s := &strict{}
	k := open(t, kafkaio.Config{Brokers: []string{"strict:9092"}, Dialer: s.dial, Group: "app"})
	if err := k.CreateTopics(t.Context(), []kafkaio.NewTopic{{Name: "a", Partitions: 1}, {Name: "b", Partitions: 1}, {Name: "c", Partitions: 1}}); err != nil {
		t.Fatalf("with a quota: %v", err)
	}
	if want := [][]string{{"a", "b", "c"}, {"b", "c"}, {"c"}}; !slices.EqualFunc(s.asked, want, slices.Equal) {
		t.Errorf("asked for %v, want %v", s.asked, want)
	}
	err := k.CreateTopics(t.Context(), []kafkaio.NewTopic{{Name: "d", Partitions: 1, Configs: map[string]string{"message.timestamp.after.max.ms": "1"}}})
	if !errors.Is(err, kafkaio.ErrConfig) || !strings.Contains(err.Error(), "no message.timestamp") {
		t.Errorf("with a policy: %v, want ErrConfig with what the policy says", err)
	}
	if v, err := k.TopicConfig(t.Context(), "a", "cleanup.policy"); v != "" || err != nil {
		t.Errorf("a config that may not be seen: %q, %v; want none", v, err)
	}
	if found, err := k.TopicConfigs(t.Context(), []string{"a"}, []string{"cleanup.policy"}); !kafkaio.Hidden(found, "a") || err != nil {
		t.Errorf("configs that may not be seen: %v, %v; want them hidden", found, err)
	}
}
