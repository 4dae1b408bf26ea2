package wire

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
)

var (
	// ErrUnsupported means that the broker supports no usable version of a request.
	ErrUnsupported = errclass.ErrUnsupported

	// ErrClosed is the cause in a LinkError when this process closed the connection or the client.
	ErrClosed = errors.New("the connection was closed by this process")
	// ErrTooLarge means that a batch exceeds a size limit of the topic.
	ErrTooLarge = errors.New("the batch exceeds the topic's size limit")
	// ErrRejected means that the broker rejected a batch with a non-retriable error.
	ErrRejected = errors.New("the broker rejected the batch")
)

// opConnect is the LinkError.Op of every failure to open a connection.
const opConnect = "cannot connect"

// opNoResponse returns the value of LinkError.Op for a request that received no response.
func opNoResponse(key int16) string { return "no response to " + kmsg.NameForKey(key) + " request" }

// LinkError is a failure of the connection to a broker. The broker may or may not have processed the request.
type LinkError struct {
	Op      string // the failure, such as "cannot connect"
	Cluster string // as returned by cluster.Config.Label; may be empty
	Broker  int32  // -1 for a bootstrap address
	Addr    string // host:port; empty if unknown
	Err     error
}

// Error returns a message that names the cluster, the broker and the cause without repeating them. For example:
//
//	source cluster sjc1, broker 2 (kafka-b:9092): cannot connect: connection refused (check the address and ...)
func (e *LinkError) Error() string {
	cause := cluster.WithoutAddresses(e.Err)
	if dial, ok := errors.AsType[*cluster.DialError](e.Err); ok && dial.Address == e.Addr {
		cause = dial.Reason()
	}
	return describePeer(e.Cluster, e.Broker, e.Addr) + ": " + e.Op + ": " + cause
}

// describePeer names a broker for an error message. It includes the broker ID because several brokers may share the
// address of a load balancer.
func describePeer(label string, broker int32, addr string) string {
	peer := "bootstrap server " + addr
	switch {
	case broker >= 0 && addr != "":
		peer = fmt.Sprintf("broker %d (%s)", broker, addr)
	case broker >= 0:
		peer = fmt.Sprintf("broker %d", broker)
	case addr == "":
		return label
	}
	if label == "" {
		return peer
	}
	return label + ", " + peer
}

// Unwrap returns the cause.
func (e *LinkError) Unwrap() error { return e.Err }

// allFailedError holds one error for each broker that was tried for a request. It is never empty.
type allFailedError struct{ errs []error }

// Error returns a single line that describes one of the failures. It chooses an authentication failure or a similar
// error if there is one, because such a failure affects all brokers. Otherwise it chooses the failure of a known broker
// before that of a bootstrap address. Ties are broken alphabetically so that the message is stable across retries.
func (e *allFailedError) Error() string {
	rank := func(err error) int {
		if errclass.Rejected(err) || errclass.Of(err) != errclass.Unreachable {
			return 0
		}
		if link, ok := errors.AsType[*LinkError](err); ok && link.Broker >= 0 {
			return 1
		}
		return 2
	}
	shown := slices.MinFunc(e.errs, func(a, b error) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.Error(), b.Error()))
	})
	return shown.Error() + cluster.OtherFailures(len(e.errs)-1)
}

func (e *allFailedError) Unwrap() []error { return e.errs }

// requestError reports that a response cannot be used, or did not arrive before the caller's deadline.
type requestError struct {
	peer string
	key  int16
	err  error
}

func (e *requestError) Error() string {
	return fmt.Sprintf("%s: %s request failed: %v", e.peer, kmsg.NameForKey(e.key), e.err)
}

func (e *requestError) Unwrap() error { return e.err }

// timeoutError replaces the generic message of an expired deadline with a message that tells the operator what to
// check.
type timeoutError struct{ err error }

func (*timeoutError) Error() string {
	return "timed out (check that the broker is running, its load and the network)"
}

func (e *timeoutError) Unwrap() error { return e.err }

// ClusterError reports that a broker or bootstrap address now belongs to a different cluster.
type ClusterError struct {
	Want string
	Got  string
}

// Error names both cluster IDs.
func (e *ClusterError) Error() string {
	return fmt.Sprintf("the broker has cluster ID %s, expected %s (the cluster was replaced, "+
		"or the bootstrap address or DNS is wrong)",
		e.Got, e.Want)
}

// FrameError reports an invalid response frame. The peer is not a Kafka broker, expects TLS, or is out of sync with the
// client.
type FrameError struct {
	Reason string
	Value  int64
}

// Error returns the reason and the invalid value.
func (e *FrameError) Error() string { return fmt.Sprintf("%s: %d", e.Reason, e.Value) }
