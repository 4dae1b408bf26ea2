package route

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"strconv"
)

// Route is one direction of a route, with the names of its clusters.
type Route struct {
	Name      string // empty means DefaultName
	Direction Direction
	Source    string // the cluster that this direction reads from
	Target    string // the cluster that this direction writes to
	Instance  string // the key route.id, which distinguishes deployments between the same clusters
}

// DefaultName is the name of the route that the flags or the route section of the configuration define.
const DefaultName = "default"

// ID identifies the direction within its deployment.
func (r Route) ID() ID { return ID{Name: cmp.Or(r.Name, DefaultName), Direction: r.Direction} }

// String identifies the direction in what it stores on a cluster, such as lineage records, where the default routes of
// two deployments must differ. It returns the storage key, or @source@target@instance for the default route.
func (r Route) String() string {
	if id := r.ID(); id != (ID{Name: DefaultName}) {
		return id.StorageKey()
	}
	return "@" + r.Source + "@" + r.Target + "@" + r.Instance
}

// PartitionCounts holds the partition counts of a source topic and of its target topic. Source partition p is copied to
// target partition p modulo Target.
type PartitionCounts struct{ Source, Target int32 }

// Merges reports whether source partition p has the same target partition as another partition of its topic.
func (c PartitionCounts) Merges(p int32) bool {
	return p >= c.Target || int64(p)+int64(c.Target) < int64(c.Source)
}

// MergesAny reports whether Merges is true for some partition.
func (c PartitionCounts) MergesAny() bool { return c.Source > c.Target }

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
