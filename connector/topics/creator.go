package topics

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/topicconfig"
)

// Creator creates topics on one target cluster.
type Creator struct {
	Admin *admin.Client
	// Defaults is the result of topicconfig.BrokerDefaults. It is empty if the broker configs cannot be read.
	Defaults map[string]string
	// DefaultReplicas is the result of admin.Client.DefaultReplicas.
	DefaultReplicas int16
	// ValidateOnly makes the broker validate the topics without creating them.
	ValidateOnly bool
	// BeforeCreate, if set, is called before each request. If it returns an error, the topics are not created.
	BeforeCreate func(ctx context.Context, specs []admin.TopicSpec) error
}

// Topic is a target topic to create.
type Topic struct {
	Name       string
	Partitions int32
	Sources    []topicconfig.Source
	Policy     topicconfig.Policy // the result of topicconfig.Policy.For
	// ReplicationFactor is the configured value. 0 selects SourceReplicas, and -1 the target's default; see Creator.Create.
	ReplicationFactor int16
	// SourceReplicas is the highest replication factor of the source topics, or 0 if it is unknown.
	SourceReplicas int
	// Configs are set in addition to those that the policy asks for.
	Configs map[string]string
}

// Result is the outcome for one topic.
type Result struct {
	// Err is set if the topic was not created. It can be passed to errclass.Of.
	Err error
	// Configs are the configs of the topic, including the broker's defaults if they can be read.
	Configs map[string]string
	// Replicas is the replication factor of the topic, or 0 if it has a default that is unknown.
	Replicas int
	// Rejected are the configs that the target rejected. The topic has the broker's defaults for them.
	Rejected []Rejection
}

// Rejection is a config that the target rejected.
type Rejection struct {
	Key, Value string
	Err        error
}

// String names the config and the broker's reason.
func (r Rejection) String() string { return fmt.Sprintf("%s=%s (%v)", r.Key, r.Value, r.Err) }

// Describe joins the descriptions of rejected configs.
func Describe(rejected []Rejection) string {
	texts := make([]string, len(rejected))
	for i, r := range rejected {
		texts[i] = r.String()
	}
	return strings.Join(texts, "; ")
}

// attempt is the state of one topic during Create.
type attempt struct {
	Result

	policy  topicconfig.Policy
	sources []topicconfig.Source
	spec    admin.TopicSpec
	exact   bool // the replication factor is configured, so the topic is not created with another one
}

// Create creates topics and returns a result for each name. A topic that exists already is not an error.
//
// Unless its replication factor is configured, a topic gets that of its source, or the target's default if that is higher. If
// the target has too few brokers or a policy against that number, the topic gets the highest number that the target accepts.
//
// If the target rejects some configs, the topic is created with the remaining configs. There is one exception: without
// a rejected config, the target topic might delete data earlier than the source topic. Such a topic is not created,
// because a later config change cannot restore deleted data.
func (c Creator) Create(ctx context.Context, topics []Topic) map[string]Result {
	attempts := make([]*attempt, len(topics))
	for i, t := range topics {
		desired := t.Policy.Desired(t.Sources, topicconfig.Target{Partitions: t.Partitions, Configs: c.Defaults})
		configs := topicconfig.With(t.Configs, desired)
		attempts[i] = &attempt{
			policy:  t.Policy,
			sources: t.Sources,
			exact:   t.ReplicationFactor > 0,
			spec: admin.TopicSpec{
				Name:              t.Name,
				Partitions:        t.Partitions,
				ReplicationFactor: c.wantedReplicas(t, configs),
				Configs:           configs,
			},
		}
	}

	c.send(ctx, attempts)
	c.send(ctx, c.fitReplicas(ctx, invalid(attempts)))

	retry := slices.DeleteFunc(c.removeRejectedConfigs(ctx, invalid(attempts)), func(a *attempt) bool {
		target := topicconfig.Target{Partitions: a.spec.Partitions, Configs: a.spec.Configs}
		if !a.policy.LosesData(a.sources, target, c.Defaults) {
			return false
		}
		a.Err = &DataLossError{Topic: a.spec.Name, Rejected: a.Rejected, cause: a.Err}
		return true
	})
	c.send(ctx, retry)

	results := make(map[string]Result, len(attempts))
	for _, a := range attempts {
		a.Configs = map[string]string{}
		maps.Copy(a.Configs, c.Defaults)
		maps.Copy(a.Configs, a.spec.Configs)
		a.Replicas = int(cmp.Or(max(a.spec.ReplicationFactor, 0), c.DefaultReplicas))
		results[a.spec.Name] = a.Result
	}
	return results
}

// wantedReplicas returns the replication factor of the first request for a topic with the given configs.
func (c Creator) wantedReplicas(t Topic, configs map[string]string) int16 {
	switch {
	case t.ReplicationFactor > 0:
		return t.ReplicationFactor
	case t.ReplicationFactor < 0, t.SourceReplicas == 0:
		return cmp.Or(c.DefaultReplicas, -1)
	}
	// With fewer replicas than min.insync.replicas, the topic would reject every record.
	inSync, _ := strconv.ParseInt(cmp.Or(configs[topicconfig.MinInsyncReplicas], c.Defaults[topicconfig.MinInsyncReplicas]), 10, 16)
	return max(int16(t.SourceReplicas), c.DefaultReplicas, int16(inSync))
}

// invalid returns the attempts that the target has rejected because of their settings.
func invalid(attempts []*attempt) []*attempt {
	return slices.DeleteFunc(slices.Clone(attempts), func(a *attempt) bool { return errclass.Of(a.Err) != errclass.Invalid })
}

// fitReplicas replaces the replication factors that the target rejects, and returns the attempts that it has changed.
func (c Creator) fitReplicas(ctx context.Context, attempts []*attempt) (changed []*attempt) {
	attempts = slices.DeleteFunc(attempts, func(a *attempt) bool { return a.exact })
	wanted := map[string]int16{}
	for _, a := range attempts {
		wanted[a.spec.Name] = a.spec.ReplicationFactor
	}

	fitted, failed := c.Admin.FitReplicas(ctx, wanted)
	for _, a := range attempts {
		name := a.spec.Name
		if failed[name] != nil {
			a.Err = failed[name]
		} else if fitted[name] != wanted[name] {
			a.spec.ReplicationFactor = fitted[name]
			changed = append(changed, a)
		}
	}
	return changed
}

// DataLossError means that a topic was not created because the target rejected a config that protects its data.
type DataLossError struct {
	Topic    string
	Rejected []Rejection
	cause    error
}

// Error names the rejected configs and the possible fixes.
func (e *DataLossError) Error() string {
	return fmt.Sprintf("topic %s could delete data earlier than the source, because the target rejects %s; "+
		"allow the value on the target or create the topic manually; %s",
		e.Topic, Describe(e.Rejected), topicconfig.IntendedHint)
}

// Unwrap returns the broker's error.
func (e *DataLossError) Unwrap() error { return e.cause }

func specsOf(attempts []*attempt) []admin.TopicSpec {
	specs := make([]admin.TopicSpec, len(attempts))
	for i, a := range attempts {
		specs[i] = a.spec
	}
	return specs
}

func (c Creator) send(ctx context.Context, attempts []*attempt) {
	if len(attempts) == 0 {
		return
	}
	create := c.Admin.CreateTopics
	if c.ValidateOnly {
		create = c.Admin.TryTopics
	}
	if c.BeforeCreate != nil {
		if err := c.BeforeCreate(ctx, specsOf(attempts)); err != nil {
			for _, a := range attempts {
				a.Err = err
			}
			return
		}
	}
	failed := create(ctx, specsOf(attempts)...)
	for _, a := range attempts {
		a.Err = failed[a.spec.Name]
	}
}

// removeRejectedConfigs finds the configs that the target rejects, and returns the attempts that can succeed without
// them. A CreateTopics error does not identify the config, and a CreateTopicPolicy words its message freely. The
// configs are therefore added one at a time, with one validate-only request per key for all topics together.
func (c Creator) removeRejectedConfigs(ctx context.Context, attempts []*attempt) []*attempt {
	desired := map[*attempt]map[string]string{}
	var keys []string
	for _, a := range attempts {
		desired[a] = a.spec.Configs
		a.spec.Configs = map[string]string{}
		keys = slices.AppendSeq(keys, maps.Keys(desired[a]))
	}

	slices.Sort(keys)
	// A broker compares the local retention with the total retention only for a tiered topic, so tiering is tried last.
	// It would otherwise be validated against the broker's default retention.
	if slices.Contains(keys, topicconfig.RemoteStorageEnable) {
		keys = slices.DeleteFunc(keys, func(key string) bool { return key == topicconfig.RemoteStorageEnable })
		keys = append(keys, topicconfig.RemoteStorageEnable)
	}
	// A topic that is invalid without any config, for example because of its name, keeps its first error.
	failed := c.Admin.TryTopics(ctx, specsOf(attempts)...)
	attempts = slices.DeleteFunc(attempts, func(a *attempt) bool { return failed[a.spec.Name] != nil })
	for _, key := range slices.Compact(keys) {
		for _, a := range attempts {
			if value, ok := desired[a][key]; ok {
				a.spec.Configs[key] = value
			}
		}
		failed = c.Admin.TryTopics(ctx, specsOf(attempts)...)
		attempts = slices.DeleteFunc(attempts, func(a *attempt) bool {
			return !a.recordValidation(key, failed[a.spec.Name])
		})
	}
	return attempts
}

// recordValidation applies the result of a validate-only request that added one more config key. It returns false if
// the remaining keys cannot be tested.
func (a *attempt) recordValidation(key string, err error) bool {
	switch {
	case err == nil:
		return true
	case errclass.Of(err) != errclass.Invalid:
		a.Err = err
		return false
	}
	// Do not report a rejected config if its value only disables a limit. A broker that does not know the config does
	// not enforce that limit anyway.
	if value := a.spec.Configs[key]; value != topicconfig.Unlimited || a.policy.Overrides[key] != "" {
		a.Rejected = append(a.Rejected, Rejection{Key: key, Value: value, Err: admin.RejectionReason(err)})
	}
	delete(a.spec.Configs, key)
	return true
}
