package zkoffsets

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/offsets"
)

// maxErrorValueBytes is how much of an invalid value is included in an error.
const maxErrorValueBytes = 100

// NodeError means that a znode has invalid content or is unexpectedly missing. It matches offsets.ErrCorrupt.
type NodeError struct {
	Path  string
	Value string // the content, possibly truncated; empty if the znode does not exist
	Err   error
}

// Error returns the path, the value and the reason.
func (e *NodeError) Error() string {
	if e.Value == "" {
		return fmt.Sprintf("node %s: %v", e.Path, e.Err)
	}
	return fmt.Sprintf("node %s contains %q: %v", e.Path, e.Value, e.Err)
}

// Unwrap returns the reason.
func (e *NodeError) Unwrap() error { return e.Err }

func corrupt(path string, value []byte, reason error) error {
	if len(value) == 0 {
		reason = errors.Join(reason, errors.New("the znode is empty"))
	}
	return &NodeError{
		Path:  path,
		Value: string(value[:min(len(value), maxErrorValueBytes)]),
		Err:   offsets.Unreadable(reason),
	}
}

// layout builds the paths under the consumer group's znode.
type layout struct{ group string }

func (l layout) offsets() string           { return l.group + "/offsets" }
func (l layout) offsetsOf(t string) string { return l.offsets() + "/" + t }
func (l layout) causeway() string          { return l.group + "/causeway" } // this znode holds the route state
func (l layout) topic(t string) string     { return l.causeway() + "/" + t }
func (l layout) events() string            { return l.group + "/causeway-events" }
func (l layout) documents() string         { return l.group + "/causeway-documents" }
func (l layout) document(n string) string  { return l.documents() + "/" + n }
func (l layout) offsetPath(p route.Partition) string {
	return l.offsetsOf(p.Topic) + "/" + strconv.Itoa(int(p.Partition))
}

func (l layout) checkpointPath(p route.Partition) string {
	return l.topic(p.Topic) + "/" + strconv.Itoa(int(p.Partition))
}

// parseOffset parses the content of an offset znode. uReplicator treats invalid content as "no offset", but here it is
// an error, so that a typo cannot restart a partition that has already been mirrored. -1 is valid, because a checkpoint
// uses it for an unresolved start offset.
func parseOffset(path string, text []byte) (route.Offset, error) {
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil {
		if number, ok := errors.AsType[*strconv.NumError](err); ok {
			err = fmt.Errorf("not a decimal offset: %w", number.Err)
		}
		return 0, corrupt(path, text, err)
	}
	if n < -1 {
		return 0, corrupt(path, text, errors.New("offset must not be negative"))
	}
	return route.Offset(n), nil
}

func formatOffset(o route.Offset) []byte { return strconv.AppendInt(nil, int64(o), 10) }

// topicRecord is the content of a topic's znode. It lists the partitions that have ever had a checkpoint, so that a
// deleted checkpoint can be distinguished from a new partition.
type topicRecord struct {
	V             int           `json:"v"`
	SourceTopicID route.TopicID `json:"source_topic_id"` // from the checkpoint that last updated this record
	Partitions    []int32       `json:"partitions"`      // sorted
}

// parseTopic parses a topic's znode. An empty znode, which was created only as a parent, is an empty record.
func parseTopic(path string, text []byte) (topicRecord, error) {
	var record topicRecord
	if len(text) == 0 {
		return record, nil
	}
	if _, err := offsets.CheckVersion(text); err != nil {
		return record, corrupt(path, text, err)
	}
	if err := format.Decode(text, &record); err != nil {
		return record, corrupt(path, text, err)
	}
	if record.Partitions == nil {
		return record, corrupt(path, text, errors.New("missing field partitions"))
	}
	slices.Sort(record.Partitions)
	return record, nil
}

// with returns a copy of the record in which the topic ID is replaced and the given partitions are added.
func (r topicRecord) with(id route.TopicID, partitions []int32) topicRecord {
	all := slices.Concat(r.Partitions, partitions)
	slices.Sort(all)
	return topicRecord{V: format.Version, SourceTopicID: id, Partitions: slices.Compact(all)}
}

func (r topicRecord) has(partition int32) bool {
	_, found := slices.BinarySearch(r.Partitions, partition)
	return found
}
