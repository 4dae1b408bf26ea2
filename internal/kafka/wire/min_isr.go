package wire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

const (
	minISRConfig = "min.insync.replicas"
	// maxTopicsPerDescribe limits the size of a DescribeConfigs request and of its response.
	maxTopicsPerDescribe = 1000
)

var errNoMinISR = errors.New("the response has no " + minISRConfig)

// UnderReplicated reports whether the partition has a leader, and a replica that is not in sync.
func (p PartitionMetadata) UnderReplicated() bool {
	return p.Leader >= 0 && len(p.ISR) < len(p.Replicas)
}

// BelowMinISR reports whether the leader rejects writes with acks=all, if the topic's min.insync.replicas is minISR. It
// is false while all replicas are in sync, because recent brokers cap that config at the number of replicas.
func (p PartitionMetadata) BelowMinISR(minISR int) bool {
	return p.UnderReplicated() && len(p.ISR) < minISR
}

// MinISRs returns the effective min.insync.replicas of the topics of m that have an under-replicated partition. It sends
// no request if there is no such topic. If some topics fail, it returns the others together with one of the errors.
//
// Unlike package admin, it prefers the brokers that are responding, which matters because some brokers are down.
func (c *Client) MinISRs(ctx context.Context, m *Metadata) (map[string]int, error) {
	var resources []kmsg.DescribeConfigsRequestResource
	for name, topic := range m.Topics {
		if slices.ContainsFunc(topic.Partitions, PartitionMetadata.UnderReplicated) {
			resources = append(resources, kmsg.DescribeConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic,
				ResourceName: name,
				ConfigNames:  []string{minISRConfig},
			})
		}
	}

	values := make(map[string]int, len(resources))
	var failure error
	for chunk := range slices.Chunk(resources, maxTopicsPerDescribe) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = chunk
		resp, err := request[*kmsg.DescribeConfigsResponse](ctx, c, -1, req)
		if err != nil {
			return values, err
		}

		for i := range resp.Resources {
			name := resp.Resources[i].ResourceName
			value, err := minISROf(&resp.Resources[i])
			if err != nil {
				err = c.Denied(cluster.TopicACL("DescribeConfigs", name), err)
				failure = fmt.Errorf("describe the configs of topic %s: %w", name, err)
				continue
			}
			values[name] = value
		}
	}
	if failure == nil && len(values) < len(resources) {
		failure = errNoMinISR
	}
	return values, failure
}

func minISROf(topic *kmsg.DescribeConfigsResponseResource) (int, error) {
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return 0, err
	}
	for i := range topic.Configs {
		if config := &topic.Configs[i]; config.Name == minISRConfig && config.Value != nil {
			return strconv.Atoi(*config.Value)
		}
	}
	return 0, errNoMinISR
}
