package gateway

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// pendingRequest is a request that is waiting for its response.
type pendingRequest struct {
	correlation  int32
	key, version int16
	tooNew       bool // an ApiVersions request with an unknown version, which was forwarded as version 0
	noResponse   bool // a Produce request with acks=0

	reframe func(frame []byte) ([]byte, error) // replaces the response frame; only rawLogin sets it

	// The remaining fields are optional. Only a gateway that follows a route sets them.
	convert func(kmsg.Response)            // changes the decoded response
	patch   func(f *fields, version int16) // changes the streamed response
	done    func()                         // called when the client has the response
	own     chan<- kmsg.Response           // receives the response to a request of the gateway itself
}

// needsRewrite reports whether the response must be buffered and decoded.
func (a pendingRequest) needsRewrite() bool {
	if a.convert != nil || a.own != nil || a.reframe != nil {
		return true
	}
	switch a.key {
	case keyProduce:
		// Produce version 10 added broker addresses to the response (KIP-951). They are in a tagged field, which a
		// version 9 response could also contain.
		return a.version >= 9
	case keyMetadata, keyFindCoordinator, keyAPIVersions, keyDescribeCluster, keyShareFetch, keyShareAck:
		return true
	default:
		return false
	}
}

// translate records a broker's address and returns the gateway address to advertise in its place.
type translate func(id int32, host string, port int32) (publicHost string, publicPort int32)

// headSize is the size of the start of a response frame: the length and the correlation ID, 4 bytes each.
const headSize = 8

// rewrite returns the response frame to send to the client. The argument and the result both include the length prefix.
// If nothing needs to change, rewrite returns its argument.
func (a pendingRequest) rewrite(frame []byte, toGateway translate, allowed map[int16]versionRange) ([]byte, error) {
	resp, header, err := a.decode(frame)
	if err != nil {
		return nil, err
	}
	if a.convert != nil {
		a.convert(resp)
	}
	switch v := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		limitVersions(v, allowed)
		if a.tooNew {
			v.ErrorCode = unsupportedVersion
		}
	default:
		if !rewriteAddresses(resp, toGateway) && a.convert == nil {
			return frame, nil
		}
	}
	return encode(header, resp, len(frame)+len(frame)/4), nil
}

// decode decodes a response frame. header is the part of the frame before the body.
func (a pendingRequest) decode(frame []byte) (resp kmsg.Response, header []byte, err error) {
	resp = kmsg.ResponseForKey(a.key)
	resp.SetVersion(a.version)
	r := kbin.Reader{Src: frame[headSize:]}
	if a.key != keyAPIVersions && resp.IsFlexible() { // the ApiVersions response header never has tagged fields (KIP-511)
		kmsg.SkipTags(&r)
	}
	if a.key == keyAPIVersions && len(r.Src) >= 2 && binary.BigEndian.Uint16(r.Src) == unsupportedVersion {
		resp.SetVersion(0) // if a broker does not support the request's ApiVersions version, it responds in version 0
	}
	if err = decodeBody(&r, resp); err != nil {
		return nil, nil, fmt.Errorf("%w: decode %s version %d: %w", errResponse, kmsg.NameForKey(a.key), a.version, err)
	}
	return resp, frame[:len(frame)-len(r.Src)], nil
}

// rewriteAddresses replaces the broker addresses in a response. It returns false if the response contains none.
func rewriteAddresses(resp kmsg.Response, t translate) (changed bool) {
	move := func(id int32, host *string, port *int32) {
		if id >= 0 && *host != "" { // skip placeholders, such as for an unavailable coordinator
			*host, *port = t(id, *host, *port)
			changed = true
		}
	}
	switch typed := resp.(type) {
	case *kmsg.MetadataResponse:
		for i := range typed.Brokers {
			move(typed.Brokers[i].NodeID, &typed.Brokers[i].Host, &typed.Brokers[i].Port)
		}
	case *kmsg.FindCoordinatorResponse:
		move(typed.NodeID, &typed.Host, &typed.Port)
		for i := range typed.Coordinators {
			move(typed.Coordinators[i].NodeID, &typed.Coordinators[i].Host, &typed.Coordinators[i].Port)
		}
	case *kmsg.DescribeClusterResponse:
		for i := range typed.Brokers {
			move(typed.Brokers[i].NodeID, &typed.Brokers[i].Host, &typed.Brokers[i].Port)
		}
	case *kmsg.ProduceResponse:
		for i := range typed.Brokers {
			move(typed.Brokers[i].NodeID, &typed.Brokers[i].Host, &typed.Brokers[i].Port)
		}
	case *kmsg.ShareFetchResponse:
		for i := range typed.NodeEndpoints {
			move(typed.NodeEndpoints[i].NodeID, &typed.NodeEndpoints[i].Host, &typed.NodeEndpoints[i].Port)
		}
	case *kmsg.ShareAcknowledgeResponse:
		for i := range typed.NodeEndpoints {
			move(typed.NodeEndpoints[i].NodeID, &typed.NodeEndpoints[i].Host, &typed.NodeEndpoints[i].Port)
		}
	}
	return changed
}
