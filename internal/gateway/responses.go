package gateway

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/gateway/decodedsize"
)

// pendingRequest is a request that is waiting for its response.
type pendingRequest struct {
	correlation  int32
	key, version int16
	tooNew       bool // an ApiVersions request with an unknown version, which was forwarded as version 0
	noResponse   bool // a Produce request with acks=0
	retained     int  // the bytes of decodedRequests that are released after the response
	growth       int  // the bytes that rewriting can add to the response

	reframe func(frame []byte) ([]byte, error) // replaces the response frame; only rawLogin sets it

	// The remaining fields are optional. Only a gateway that follows a route sets them.
	convert func(kmsg.Response)            // changes the decoded response
	patch   func(f *fields, version int16) // changes the streamed response
	done    func()                         // called when the client has the response
	own     chan<- kmsg.Response           // receives the response to a request of the gateway itself

	reserveState func(context.Context) error // reserves the memory that convert has added to the session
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

// addressGrowth returns how many bytes the gateway's host names can add to a response of a size.
func addressGrowth(key int16, size, hostLength int) int {
	const (
		minAddressBytes = 11 // a broker ID, a host of one character, and a port
		maxBrokers      = 2000
		idDigits        = 8 // that a broker ID adds to Config.Names
	)
	addresses := size / minAddressBytes
	if key != keyFindCoordinator { // only this response has an address for each item of the request
		addresses = min(addresses, maxBrokers)
	}
	return addresses * (hostLength + idDigits)
}

// rewrite changes a response for the client. It returns false if the original frame can be sent.
func (a pendingRequest) rewrite(resp kmsg.Response, toGateway translate, allowed map[int16]versionRange) bool {
	if a.convert != nil {
		a.convert(resp)
	}
	if versions, ok := resp.(*kmsg.ApiVersionsResponse); ok {
		limitVersions(versions, allowed)
		if a.tooNew {
			versions.ErrorCode = unsupportedVersion
		}
		return true
	}
	return rewriteAddresses(resp, toGateway) || a.convert != nil
}

// decode decodes a response on a connection that has no client, and therefore no reservations.
func (a pendingRequest) decode(frame []byte) (resp kmsg.Response, header []byte, err error) {
	const limit = 4 << 20
	return a.decodeWithin(frame, func(bytes int) error {
		if bytes > limit {
			return fmt.Errorf("%w: it needs %d bytes of memory", errResponse, bytes)
		}
		return nil
	})
}

// decodeWithin decodes a response frame. It first calls reserve with the memory that is needed to decode, rewrite and
// encode the response. header is the part of the frame before the body.
func (a pendingRequest) decodeWithin(frame []byte, reserve func(int) error) (resp kmsg.Response, header []byte, err error) {
	resp = kmsg.ResponseForKey(a.key)
	resp.SetVersion(a.version)
	r := kbin.Reader{Src: frame[headSize:]}
	if a.key != keyAPIVersions && resp.IsFlexible() { // the ApiVersions response header never has tagged fields (KIP-511)
		kmsg.SkipTags(&r)
	}
	if a.key == keyAPIVersions && len(r.Src) >= 2 && binary.BigEndian.Uint16(r.Src) == unsupportedVersion {
		resp.SetVersion(0) // if a broker does not support the request's ApiVersions version, it responds in version 0
	}
	size, err := decodedSize(&r, resp)
	if err == nil {
		if err = reserve(size + a.growth + decodedsize.Allocation(len(frame)+a.growth)); err != nil {
			return nil, nil, err
		}
		err = resp.ReadFrom(r.Src)
	}
	if err != nil {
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
