package wire

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/route"
)

// DeleteRecords deletes the records of a partition below the given offset, which becomes the log start offset
// (KIP-107). The request goes to the given leader.
func (c *Client) DeleteRecords(ctx context.Context, leader int32, p route.Partition, before route.Offset) error {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = clampMillis(c.cfg.RequestTimeout / 2)
	req.Topics = []kmsg.DeleteRecordsRequestTopic{{
		Topic: p.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: p.Partition, Offset: int64(before)}},
	}}
	resp, err := request[*kmsg.DeleteRecordsResponse](ctx, c, leader, req)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, result := range t.Partitions {
			if err := kerr.ErrorForCode(result.ErrorCode); err != nil {
				return fmt.Errorf("delete records of %s before offset %d: %w", p, before, err)
			}
		}
	}
	return nil
}
