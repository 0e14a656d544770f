// SPDX-License-Identifier: Apache-2.0

package brokerproxy

import (
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const cleanupPolicy = "cleanup.policy"

// A proxy is the state shared by the connections of one dialer.
type proxy struct {
	Product
	policies sync.Map // cleanup.policy by topic, as it was set through the proxy
}

// intercept removes the parts of a request that the product would reject. It returns a function that edits the
// response, or nil.
func (p *proxy) intercept(req kmsg.Request) func(kmsg.Response) {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		return editing(p.limitVersions)
	case *kmsg.MetadataRequest:
		return editing(p.hideTopicIDs)
	case *kmsg.DescribeConfigsRequest:
		return editing(p.replaceDefaults)
	case *kmsg.CreateTopicsRequest:
		rejected := p.rejectTopics(req)
		return editing(func(resp *kmsg.CreateTopicsResponse) { resp.Topics = append(resp.Topics, rejected...) })
	case *kmsg.IncrementalAlterConfigsRequest:
		rejected := p.rejectChanges(req)
		return editing(func(resp *kmsg.IncrementalAlterConfigsResponse) { resp.Resources = append(resp.Resources, rejected...) })
	}
	return nil
}

func editing[R kmsg.Response](edit func(R)) func(kmsg.Response) {
	return func(resp kmsg.Response) { edit(resp.(R)) }
}

func (p *proxy) limitVersions(resp *kmsg.ApiVersionsResponse) {
	if p.Versions == nil {
		return
	}
	var keys []kmsg.ApiVersionsResponseApiKey
	for _, k := range resp.ApiKeys {
		if last, ok := p.Versions.LookupMaxKeyVersion(k.ApiKey); ok && last >= k.MinVersion {
			k.MaxVersion = min(k.MaxVersion, last)
			keys = append(keys, k)
		}
	}
	resp.ApiKeys, resp.SupportedFeatures, resp.FinalizedFeatures, resp.FinalizedFeaturesEpoch = keys, nil, nil, -1
}

func (p *proxy) hideTopicIDs(resp *kmsg.MetadataResponse) {
	if p.ZeroTopicIDs {
		for i := range resp.Topics {
			resp.Topics[i].TopicID = [16]byte{}
		}
	}
}

func (p *proxy) replaceDefaults(resp *kmsg.DescribeConfigsResponse) {
	for _, r := range resp.Resources {
		for i, c := range r.Configs {
			if value, ok := p.Defaults[c.Name]; ok && c.Source != kmsg.ConfigSourceDynamicTopicConfig {
				r.Configs[i].Value = &value
			}
		}
	}
}

func (p *proxy) rejectTopics(req *kmsg.CreateTopicsRequest) (rejected []kmsg.CreateTopicsResponseTopic) {
	req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		configs := map[string]string{cleanupPolicy: "delete"}
		for _, c := range t.Configs {
			configs[c.Name] = *c.Value
		}
		if p.RejectCreation != nil {
			if err := p.RejectCreation(t.ReplicationFactor, configs); err != nil {
				rejected = append(rejected, kmsg.CreateTopicsResponseTopic{Topic: t.Topic, ErrorCode: err.Code})
				return true
			}
		}
		p.policies.LoadOrStore(t.Topic, configs[cleanupPolicy])
		return false
	})
	return rejected
}

func (p *proxy) rejectChanges(req *kmsg.IncrementalAlterConfigsRequest) (rejected []kmsg.IncrementalAlterConfigsResponseResource) {
	req.Resources = slices.DeleteFunc(req.Resources, func(r kmsg.IncrementalAlterConfigsRequestResource) bool {
		for _, c := range r.Configs {
			if c.Name != cleanupPolicy || c.Value == nil || p.RejectPolicyChange == nil {
				continue
			}
			if from, _ := p.policies.LoadOrStore(r.ResourceName, "delete"); p.RejectPolicyChange(from.(string), *c.Value) {
				rejected = append(rejected, kmsg.IncrementalAlterConfigsResponseResource{
					ResourceType: r.ResourceType, ResourceName: r.ResourceName, ErrorCode: kerr.PolicyViolation.Code,
				})
				return true
			}
			p.policies.Store(r.ResourceName, *c.Value)
		}
		return false
	})
	return rejected
}
