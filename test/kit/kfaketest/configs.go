package kfaketest

import (
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ConfigRules are the ways in which a hosted service restricts topic configs.
type ConfigRules struct {
	// Rejected configs make a request fail with POLICY_VIOLATION. A request fails for all its topics.
	Rejected []string
	// Maximum has the highest accepted values. A higher one is rejected.
	Maximum map[string]int
	// Ignored configs are accepted, but not stored.
	Ignored []string
	// Replaced configs are accepted, but stored with the given value.
	Replaced map[string]string
	// SkipsValidation lets every validate-only request pass.
	SkipsValidation bool
}

// ConfigPolicy applies ConfigRules to a cluster.
type ConfigPolicy struct {
	rules  ConfigRules
	lifted atomic.Bool
	alters atomic.Int64
}

// RestrictConfigs applies rules to the CreateTopics and IncrementalAlterConfigs requests of a cluster.
func RestrictConfigs(cluster *kfake.Cluster, rules ConfigRules) *ConfigPolicy {
	policy := &ConfigPolicy{rules: rules}
	cluster.Control(func(request kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		var rejection kmsg.Response
		switch request := request.(type) {
		case *kmsg.CreateTopicsRequest:
			rejection = policy.create(request)
		case *kmsg.IncrementalAlterConfigsRequest:
			policy.alters.Add(1)
			rejection = policy.alter(request)
		}
		return rejection, nil, rejection != nil
	})
	return policy
}

// Lift ends the restrictions.
func (p *ConfigPolicy) Lift() { p.lifted.Store(true) }

// AlterRequests counts the IncrementalAlterConfigs requests, including those that only validate.
func (p *ConfigPolicy) AlterRequests() int64 { return p.alters.Load() }

func (p *ConfigPolicy) applies(validateOnly bool) bool {
	return !p.lifted.Load() && (!validateOnly || !p.rules.SkipsValidation)
}

// judge returns the value to store for a config, or nil if the config is ignored.
func (p *ConfigPolicy) judge(key string, value *string) (stored *string, rejected bool) {
	if maximum, limited := p.rules.Maximum[key]; limited && value != nil {
		n, _ := strconv.Atoi(*value)
		rejected = n > maximum
	}
	if replacement, replaced := p.rules.Replaced[key]; replaced {
		value = &replacement
	}
	if slices.Contains(p.rules.Ignored, key) {
		value = nil
	}
	return value, rejected || slices.Contains(p.rules.Rejected, key)
}

// create edits a request in place, or returns the response that rejects it.
func (p *ConfigPolicy) create(request *kmsg.CreateTopicsRequest) kmsg.Response {
	if !p.applies(request.ValidateOnly) {
		return nil
	}
	response := kmsg.NewPtrCreateTopicsResponse()
	response.Version = request.Version
	violated := false
	for i, topic := range request.Topics {
		var kept []kmsg.CreateTopicsRequestTopicConfig
		for _, config := range topic.Configs {
			stored, rejected := p.judge(config.Name, config.Value)
			violated = violated || rejected
			if stored != nil {
				config.Value = stored
				kept = append(kept, config)
			}
		}
		request.Topics[i].Configs = kept
		response.Topics = append(response.Topics, kmsg.CreateTopicsResponseTopic{Topic: topic.Topic, ErrorCode: kerr.PolicyViolation.Code})
	}
	if !violated {
		return nil
	}
	return response
}

// alter is like create.
func (p *ConfigPolicy) alter(request *kmsg.IncrementalAlterConfigsRequest) kmsg.Response {
	if !p.applies(request.ValidateOnly) {
		return nil
	}
	response := kmsg.NewPtrIncrementalAlterConfigsResponse()
	response.Version = request.Version
	violated := false
	for i, resource := range request.Resources {
		var kept []kmsg.IncrementalAlterConfigsRequestResourceConfig
		for _, config := range resource.Configs {
			stored, rejected := p.judge(config.Name, config.Value)
			violated = violated || rejected
			if stored != nil || config.Op == kmsg.IncrementalAlterConfigOpDelete {
				config.Value = stored
				kept = append(kept, config)
			}
		}
		request.Resources[i].Configs = kept
		response.Resources = append(response.Resources, kmsg.IncrementalAlterConfigsResponseResource{
			ResourceType: resource.ResourceType,
			ResourceName: resource.ResourceName,
			ErrorCode:    kerr.PolicyViolation.Code,
		})
	}
	if !violated {
		return nil
	}
	return response
}
