package route

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
)

// Route is one direction of a route: a source cluster, a target cluster and an ID.
type Route struct {
	Source string
	Target string
	ID     string
	Name   string // empty for the default route; a reverse direction has ReverseSuffix
}

// DefaultName is the name of the route that the flags or the route section of the configuration define.
const DefaultName = "default"

// String identifies the route in what it stores on a cluster, such as lineage records, where the default routes of two
// deployments must differ. It returns the name, or @source@target@id for the default route.
func (r Route) String() string { return cmp.Or(r.Name, "@"+r.Source+"@"+r.Target+"@"+r.ID) }

// Key identifies the direction in logs and in the state of its deployment. For a forward direction, it is the route's
// name.
func (r Route) Key() string { return cmp.Or(r.Name, DefaultName) }

// A route has the forward direction that its definition names, and after a failback also a reverse direction
// (docs/adr/039-one-route-with-a-history.md). The route's name selects the direction that has the topics. The name with
// one of these suffixes always selects the same direction.
const (
	ForwardSuffix = ".forward"
	ReverseSuffix = ".reverse"
)

// IsReverse reports whether a key belongs to a reverse direction.
func IsReverse(key string) bool { return strings.HasSuffix(key, ReverseSuffix) }

// NameOf returns the name of the route to which a key belongs.
func NameOf(key string) string { return strings.TrimSuffix(key, ReverseSuffix) }

// Opposite returns the key of a route's other direction.
func Opposite(key string) string {
	if IsReverse(key) {
		return NameOf(key)
	}
	return key + ReverseSuffix
}

// Direction returns the name that selects the direction with a key in the API, whichever direction has the topics.
func Direction(key string) string {
	if IsReverse(key) {
		return key
	}
	return key + ForwardSuffix
}

// Partition is a topic-partition: the unit of assignment, order, progress and failure.
type Partition struct {
	Topic     string
	Partition int32
}

// String returns topic-partition, as in Kafka's logs.
func (p Partition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Partition)) }

// Compare orders partitions by topic, then by number.
func (p Partition) Compare(q Partition) int {
	if c := cmp.Compare(p.Topic, q.Topic); c != 0 {
		return c
	}
	return cmp.Compare(p.Partition, q.Partition)
}

// Offset is an offset in a partition's log, on either cluster.
type Offset int64

// NoOffset represents an unknown offset.
const NoOffset Offset = -1

// TopicID is the ID that a cluster assigns to a topic at creation (KIP-516). The zero value means that the cluster has
// no topic IDs.
type TopicID [16]byte

// IsZero reports whether the ID is unknown.
func (id TopicID) IsZero() bool { return id == TopicID{} }

// Differs reports whether both IDs are known and differ. If two IDs for the same topic name differ, the topic was
// recreated.
func (id TopicID) Differs(other TopicID) bool { return !id.IsZero() && !other.IsZero() && id != other }

// String returns the ID as Kafka's tools print it, in URL-safe base64 without padding. It returns "" for the zero
// value.
func (id TopicID) String() string {
	if id.IsZero() {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// MarshalText encodes the ID in the format of String.
func (id TopicID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText decodes the format of String.
func (id *TopicID) UnmarshalText(text []byte) error {
	*id = TopicID{}
	if len(text) == 0 {
		return nil
	}
	b, err := base64.RawURLEncoding.DecodeString(string(text))
	if err != nil {
		return err
	}
	if len(b) != len(id) {
		return fmt.Errorf("a topic ID must have %d bytes, got %d", len(id), len(b))
	}
	copy(id[:], b)
	return nil
}
