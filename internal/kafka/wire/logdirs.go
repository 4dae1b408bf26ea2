package wire

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/route"
)

// LogSizes returns the sizes in bytes of partitions on the disks of a broker (KIP-113). It omits the partitions that the
// broker does not have.
func (c *Client) LogSizes(ctx context.Context, broker int32, parts []route.Partition) (map[route.Partition]int64, error) {
	req := kmsg.NewPtrDescribeLogDirsRequest()
	for topic, numbers := range byTopic(parts) {
		req.Topics = append(req.Topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: numbers})
	}
	resp, err := request[*kmsg.DescribeLogDirsResponse](ctx, c, broker, req)
	if err != nil {
		return nil, err
	}
	err = kerr.ErrorForCode(resp.ErrorCode)
	if resp.Version < 3 && len(resp.Dirs) == 0 { // before KIP-784, a denied request gets an empty response
		err = kerr.ClusterAuthorizationFailed
	}
	if err != nil {
		return nil, c.Denied(cluster.ACLOnCluster("Describe"), err)
	}

	sizes := map[route.Partition]int64{}
	for _, dir := range resp.Dirs {
		for _, topic := range dir.Topics {
			for _, replica := range topic.Partitions {
				if !replica.IsFuture {
					sizes[route.Partition{Topic: topic.Topic, Partition: replica.Partition}] = replica.Size
				}
			}
		}
	}
	return sizes, nil
}
