package connector_test

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/test/kit/kfaketest"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// A lane keeps the topic configs that it started with. DescribeConfigs must therefore be retried if a broker does not
// know a new topic yet or is briefly unavailable. An authorization error is not retried.
func TestDescribeConfigsErrorsAtStart(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		resource kmsg.ConfigResourceType
		kafkaErr *kerr.Error
		requests int64 // the minimum number of requests
	}{
		"topic not known yet": {kmsg.ConfigResourceTypeTopic, kerr.UnknownTopicOrPartition, 2},
		"broker unavailable":  {kmsg.ConfigResourceTypeBroker, kerr.BrokerNotAvailable, 2},
		"topic not allowed":   {kmsg.ConfigResourceTypeTopic, kerr.TopicAuthorizationFailed, 1},
		"broker not allowed":  {kmsg.ConfigResourceTypeBroker, kerr.ClusterAuthorizationFailed, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kc := kfaketest.NewCluster(t, kfake.SeedTopics(1, "orders", "orders-copy"))
			var requests atomic.Int64
			kc.ControlKey(int16(kmsg.DescribeConfigs), func(r kmsg.Request) (kmsg.Response, error, bool) {
				kc.KeepControl()
				req, ok := r.(*kmsg.DescribeConfigsRequest)
				// Ignore the DescribeConfigs requests that list specific keys. They compare source and target configs,
				// which is not tested here.
				if !ok || req.Resources[0].ResourceType != tc.resource || req.Resources[0].ConfigNames != nil || requests.Add(1) > 1 {
					return nil, nil, false
				}
				resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
				one := kmsg.NewDescribeConfigsResponseResource()
				one.ErrorCode = tc.kafkaErr.Code
				one.ResourceType = tc.resource
				one.ResourceName = req.Resources[0].ResourceName
				resp.Resources = append(resp.Resources, one)
				return resp, nil, true
			})
			cl := kfaketest.NewClient(t, kc, kgo.DefaultProduceTopic("orders"))
			require.NoError(t, cl.ProduceSync(t.Context(), kgo.StringRecord("one")).FirstErr())

			c, stop := start(t, kc.ListenAddrs(), kc.ListenAddrs(), t.TempDir(), nil)
			c.Assignment.Add(route.Partition{Topic: "orders"})
			testkit.AwaitTrue(t, func() bool {
				info := kc.PartitionInfo("orders-copy", 0)
				return info != nil && info.HighWatermark == 1
			})
			stop()
			require.GreaterOrEqual(t, requests.Load(), tc.requests)
		})
	}
}
