package hosted

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/test/kit/javaclient"
	"github.com/causeway-mirror/causeway/test/kit/kafkatest"
)

//go:embed testdata/Hosted.java
var plugins []byte

// service is a broker with the restrictions of a profile. The mirror uses ProxyBootstrap. The test's own clients use
// Bootstrap, where they see all requests and all configs.
type service struct {
	*kafkatest.Cluster

	t       *testing.T
	profile profile

	mu     sync.Mutex
	alters map[alteration]int
}

// alteration is a kind of request to alter the configs of a topic.
type alteration struct {
	topic        string
	validateOnly bool
}

func startService(t *testing.T, p profile) *service {
	t.Helper()
	kafkatest.Require(t)
	libs, err := kafkatest.Libs(kafkatest.Kafka4)
	require.NoError(t, err)
	classes, err := javaclient.Compile(libs, "Hosted", plugins)
	require.NoError(t, err)

	config := map[string]string{
		"create.topic.policy.class.name": "Hosted$Create",
		"alter.config.policy.class.name": "Hosted$Alter",
		"authorizer.class.name":          "Hosted$Access",
		"hosted.editable":                strings.Join(p.editable, ","),
		"hosted.minimum":                 formatLimits(p.minimum),
		"hosted.maximum":                 formatLimits(p.maximum),
		"hosted.fixed.cleanup.policy":    strconv.FormatBool(p.fixedCleanupPolicy),
		"hosted.denied":                  strings.Join(p.denied, ","),
	}
	maps.Copy(config, p.defaults)
	options := kafkatest.Options{Proxy: true, LongSessions: true, Heap: "256m", Plugins: classes, Config: config}
	s := &service{Cluster: kafkatest.Start(t, options), t: t, profile: p, alters: map[alteration]int{}}

	s.admitApplications()

	proxy := s.Broker(0).Proxy()
	proxy.Intercept(s.intercept)
	// The test must not log after its end, so the connections are closed first.
	t.Cleanup(func() { _ = proxy.Close() })
	return s
}

// admitApplications creates the ACLs that an operator creates before a migration. The source has no authorizer, so any
// principal can be an application.
func (s *service) admitApplications() {
	acls := kadm.NewACLs().Allow("User:*").Topics("*").Groups("*").Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)
	created, err := kadm.NewClient(s.Client(s.t)).CreateACLs(s.t.Context(), acls)
	require.NoError(s.t, err)
	for _, acl := range created {
		require.NoError(s.t, acl.Err)
	}
}

func formatLimits(limits map[string]int64) string {
	var pairs []string
	for key, limit := range limits {
		pairs = append(pairs, fmt.Sprintf("%s:%d", key, limit))
	}
	return strings.Join(pairs, ",")
}

// alterRequests returns how many requests of each kind the service has received, including the rejected ones.
func (s *service) alterRequests() map[alteration]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.alters)
}

func (s *service) countAlter(topic string, validateOnly bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.alters[alteration{topic: topic, validateOnly: validateOnly}]++
}

// intercept is a kafkatest.Interceptor.
func (s *service) intercept(request kmsg.Request) func(kmsg.Response) {
	// A client sends ApiVersions before it knows the versions.
	if request.Key() != kmsg.ApiVersions.Int16() && request.GetVersion() > s.profile.highestVersion(request.Key()) {
		s.t.Errorf("the service does not offer version %d of %s", request.GetVersion(), kmsg.NameForKey(request.Key()))
	}

	switch request := request.(type) {
	case *kmsg.ApiVersionsRequest:
		return s.profile.limitVersions
	case *kmsg.DescribeConfigsRequest:
		return s.profile.describeConfigs
	case *kmsg.CreateTopicsRequest:
		for i := range request.Topics {
			topic := &request.Topics[i]
			topic.Configs = slices.DeleteFunc(topic.Configs, func(c kmsg.CreateTopicsRequestTopicConfig) bool {
				return s.profile.ignores(c.Name)
			})
		}
		return s.profile.describeCreatedTopics
	case *kmsg.AlterConfigsRequest:
		for i := range request.Resources {
			resource := &request.Resources[i]
			s.countAlter(resource.ResourceName, request.ValidateOnly)
			resource.Configs = slices.DeleteFunc(resource.Configs, func(c kmsg.AlterConfigsRequestResourceConfig) bool {
				return s.profile.ignores(c.Name)
			})
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for i := range request.Resources {
			resource := &request.Resources[i]
			s.countAlter(resource.ResourceName, request.ValidateOnly)
			resource.Configs = slices.DeleteFunc(resource.Configs, func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
				return s.profile.ignores(c.Name)
			})
		}
	}
	return nil
}

// highestVersion returns -1 for a request that the service lacks.
func (p profile) highestVersion(key int16) int16 {
	if p.versions == nil {
		return anyVersion
	}
	if version, offered := p.versions[kmsg.Key(key)]; offered {
		return version
	}
	return -1
}

func (p profile) ignores(config string) bool {
	return p.implemented != nil && !slices.Contains(p.implemented, config)
}

func (p profile) limitVersions(response kmsg.Response) {
	versions := response.(*kmsg.ApiVersionsResponse)
	var offered []kmsg.ApiVersionsResponseApiKey
	for _, key := range versions.ApiKeys {
		key.MaxVersion = min(key.MaxVersion, p.highestVersion(key.ApiKey))
		if key.MaxVersion >= key.MinVersion {
			offered = append(offered, key)
		}
	}
	versions.ApiKeys = offered
}

func (p profile) describeConfigs(response kmsg.Response) {
	resources := response.(*kmsg.DescribeConfigsResponse).Resources
	for i, resource := range resources {
		var described []kmsg.DescribeConfigsResponseResourceConfig
		for _, config := range resource.Configs {
			if resource.ResourceType != kmsg.ConfigResourceTypeTopic || !p.ignores(config.Name) {
				config.Value = p.describedValue(config.Name, config.Value)
				described = append(described, config)
			}
		}
		resources[i].Configs = described
	}
}

// describeCreatedTopics is like describeConfigs, for the configs in a CreateTopics response (KIP-525).
func (p profile) describeCreatedTopics(response kmsg.Response) {
	topics := response.(*kmsg.CreateTopicsResponse).Topics
	for i, topic := range topics {
		var described []kmsg.CreateTopicsResponseTopicConfig
		for _, config := range topic.Configs {
			if !p.ignores(config.Name) {
				config.Value = p.describedValue(config.Name, config.Value)
				described = append(described, config)
			}
		}
		topics[i].Configs = described
	}
}

func (p profile) describedValue(config string, value *string) *string {
	if p.longest == 0 || value == nil || !strings.HasSuffix(config, ".ms") {
		return value
	}
	duration, err := strconv.ParseInt(*value, 10, 64)
	if err != nil {
		return value
	}
	return new(strconv.FormatInt(min(duration, p.longest), 10))
}
