package gateway

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// responsesWithAddresses returns one response of each type that can contain broker addresses.
func responsesWithAddresses() []kmsg.Response {
	return []kmsg.Response{
		&kmsg.MetadataResponse{Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1, Host: "inside", Port: 1}}},
		&kmsg.FindCoordinatorResponse{
			NodeID: 1, Host: "inside", Port: 1,
			Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{Key: "g", NodeID: 1, Host: "inside", Port: 1}, {Key: "h", NodeID: -1, Port: -1}},
		},
		&kmsg.DescribeClusterResponse{Brokers: []kmsg.DescribeClusterResponseBroker{{NodeID: 1, Host: "inside", Port: 1}}},
		&kmsg.ProduceResponse{Brokers: []kmsg.ProduceResponseBroker{{NodeID: 1, Host: "inside", Port: 1}}},
		&kmsg.ShareFetchResponse{NodeEndpoints: []kmsg.ShareFetchResponseNodeEndpoint{{NodeID: 1, Host: "inside", Port: 1}}},
		&kmsg.ShareAcknowledgeResponse{NodeEndpoints: []kmsg.ShareAcknowledgeResponseNodeEndpoint{{NodeID: 1, Host: "inside", Port: 1}}},
	}
}

// responseFrame encodes a response as a complete frame.
func responseFrame(resp kmsg.Response, correlation int32) []byte {
	frame := binary.BigEndian.AppendUint32(make([]byte, 4), uint32(correlation))
	if resp.IsFlexible() && resp.Key() != keyAPIVersions {
		frame = append(frame, 1, 99, 2, 'h', 'i') // an unknown tagged field in the header
	}
	frame = resp.AppendTo(frame)
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	return frame
}

func outside(int32, string, int32) (string, int32) { return "outside.example.com", 99 }

func TestAddressesAreRewrittenInEveryResponseVersion(t *testing.T) {
	t.Parallel()
	allowed := allowedVersions()
	for _, resp := range responsesWithAddresses() {
		for version := range resp.MaxVersion() + 1 {
			resp.SetVersion(version)
			a := pendingRequest{correlation: 5, key: resp.Key(), version: version}
			s := allowed[a.key]
			require.True(t, version >= s.lowest && version <= s.highest, "%T %d", resp, version)
			frame := responseFrame(resp, 5)
			if !a.needsRewrite() {
				require.NotContains(t, string(frame), "inside", "%T %d", resp, version)
				continue
			}
			decoded, header, err := a.decode(frame)
			require.NoError(t, err, "%T %d", resp, version)
			got := frame
			if a.rewrite(decoded, outside, allowed) {
				got = encode(header, decoded, 0)
			}
			require.Equal(t, uint32(len(got)-4), binary.BigEndian.Uint32(got))
			require.NotContains(t, string(got), "inside", "%T %d", resp, version)
			if !bytes.Equal(frame, got) {
				require.Contains(t, string(got), "outside.example.com", "%T %d", resp, version)
			} else {
				require.NotContains(t, string(frame), "inside")
			}
		}
	}
}
