package wire

import (
	"context"
	"fmt"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A broker closes the connection, without a response, when the size field of a request exceeds its
// socket.request.max.bytes. All sizes in this file are values of that size field, in bytes.

// MaxRequestSizeKey is the broker config that limits the size of a request. Changing it needs a broker restart.
const MaxRequestSizeKey = "socket.request.max.bytes"

// ProduceOverhead is an upper bound for the size of a Produce request without batches.
func (c *Client) ProduceOverhead() int { return 24 + len(c.cluster.EffectiveClientID()) }

// BatchOverhead returns the maximum number of extra bytes that a Produce request needs for one batch of the topic. The
// size of the batch itself is not included.
func BatchOverhead(topic string) int { return 18 + len(topic) }

// MaxRequestSize reads the broker's socket.request.max.bytes. It returns 0 if the broker does not report the value,
// for example because the principal lacks DescribeConfigs on the cluster.
func (c *Conn) MaxRequestSize(ctx context.Context) (int, error) {
	return c.BrokerConfig(ctx, MaxRequestSizeKey)
}

// BrokerConfig reads an integer config of the connection's broker. It returns 0 if the broker does not report it.
func (c *Conn) BrokerConfig(ctx context.Context, key string) (int, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker,
		ResourceName: strconv.Itoa(int(c.broker)),
		ConfigNames:  []string{key},
	}}

	r, err := c.Call(ctx, req)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", key, err)
	}
	resp, ok := r.(*kmsg.DescribeConfigsResponse)
	if !ok {
		panic("BUG: unexpected response type for DescribeConfigs")
	}

	for _, resource := range resp.Resources {
		for i := range resource.Configs {
			if config := &resource.Configs[i]; config.Name == key && config.Value != nil {
				return strconv.Atoi(*config.Value)
			}
		}
	}
	return 0, nil
}

// SendPadded sends a harmless request of exactly the given size, and waits for the response. It uses an ApiVersions
// request, which needs no ACL. The request is padded with zero bytes, which brokers ignore.
func (c *Conn) SendPadded(ctx context.Context, size int) error {
	const sizeField = 4
	req := &paddedRequest{}
	req.padding = max(0, size+sizeField-len(c.format.AppendRequest(nil, req, 0)))
	_, err := c.call(ctx, req)
	return err
}

// paddedRequest is version 0 of ApiVersions, whose body is empty, with trailing bytes.
type paddedRequest struct {
	kmsg.ApiVersionsRequest
	padding int
}

// AppendTo implements kmsg.Request.
func (r *paddedRequest) AppendTo(dst []byte) []byte { return append(dst, make([]byte, r.padding)...) }
