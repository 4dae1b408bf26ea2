package offsets

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/route"
)

// Version is the latest version of the stored checkpoint format. Adding, removing or redefining a field requires a new
// version, because a reader that misinterprets a checkpoint would duplicate or lose records.
const Version = 3

// Checkpoint is the stored mirroring progress of one source partition. All forwarded records before SourceOffset have
// been acknowledged by the target with acks=all.
type Checkpoint struct {
	// Partition is the source topic-partition.
	Partition route.Partition
	// SourceOffset is the next source offset to forward, or -1 if the start offset has not been resolved yet.
	SourceOffset route.Offset
	// TargetOffset is the target offset after the last forwarded record, or -1 if unknown.
	TargetOffset route.Offset
	// Sequence is the producer sequence number of the record at SourceOffset, from 0 to 2³¹-1.
	Sequence int32
	// ProducerID is the ID of the idempotent producer on the target (KIP-98), or -1 if none is used.
	ProducerID int64
	// ProducerEpoch is the epoch of ProducerID. Without a producer ID, only the store compares epochs (see [Advance]),
	// and -1 means that no worker has mirrored the partition yet.
	ProducerEpoch int16
	// SourceTopicID distinguishes a recreated source topic from a truncated one (KIP-516). It is zero if unknown.
	SourceTopicID route.TopicID
	// SourceMarks are used to detect a recreated source topic when SourceTopicID is unknown. They are zero if none have
	// been recorded.
	SourceMarks route.LogMarks
	// TargetTopicID is used to detect a recreated target topic. It is zero if unknown.
	TargetTopicID route.TopicID
	// LeaderEpoch is the source leader epoch of the last forwarded batch (KIP-320), or -1 if unknown.
	LeaderEpoch int32
	// Fingerprint identifies the record handler that was in use. A different handler may produce different records, so
	// Sequence is then invalid and the producer epoch must be bumped.
	Fingerprint string
	// Writer is the name of the worker that wrote the checkpoint.
	Writer string
	// Opened is true once the target has acknowledged a batch with this producer ID and epoch with acks=all. Only then
	// is it safe to pipeline produce requests.
	Opened bool
	// Clean is true after a clean shutdown: the worker had no records in flight beyond this checkpoint when it stopped.
	// Only the worker that wrote the previous checkpoint may change Clean from false to true (see [Advance]).
	Clean bool
	// AckedAt is the time of the target's last acks=all acknowledgement for this producer ID. It is zero if there has
	// been no acknowledgement. It is also zero if the worker found unacknowledged records on the target and then
	// started this producer epoch.
	AckedAt time.Time
	// Map is the offset map. If it is zero, the map is derived from the other fields. Read it with Translate.
	Map Map
	// Padding is set while the target partition is being padded. SourceOffset and TargetOffset are then -1.
	Padding Padding
	// Foreign is true if SourceOffset was written by another program, such as uReplicator or an operator's ZooKeeper
	// client. Only ProducerID, ProducerEpoch, the topic IDs, the map and the padding are kept from the previous
	// checkpoint (-1 and zero if there was none). The next write must use a newer epoch or a different producer ID.
	// Foreign is set by Load and is never stored.
	Foreign bool
}

// stored is the JSON format, which docs/formats.md describes. Pointers distinguish a missing field from a zero value.
type stored struct {
	V             *int           `json:"v"`
	Topic         *string        `json:"topic"`
	Partition     *int32         `json:"partition"`
	SourceOffset  *route.Offset  `json:"source_offset"`
	TargetOffset  *route.Offset  `json:"target_offset"`
	Sequence      *int32         `json:"sequence"`
	ProducerID    *int64         `json:"producer_id"`
	ProducerEpoch *int16         `json:"producer_epoch"`
	SourceTopicID *route.TopicID `json:"source_topic_id"`
	TargetTopicID *route.TopicID `json:"target_topic_id"`
	LeaderEpoch   *int32         `json:"leader_epoch"`
	Fingerprint   *string        `json:"fingerprint"`
	Writer        *string        `json:"writer"`
	Opened        *bool          `json:"opened"`
	Clean         *bool          `json:"clean"`
	AckedAt       *time.Time     `json:"acked_at"`
}

// storedOptional holds the fields that were added after version 1 of the stored format.
type storedOptional struct {
	SourceMarks *route.LogMarks `json:"source_marks,omitzero"`
	Map         *Map            `json:"offset_map,omitzero"`
	Padding     *Padding        `json:"padding,omitzero"`
}

// version returns the lowest format version that has all fields that are set. A checkpoint is written with that
// version, so that older releases can read it whenever possible.
func (s storedOptional) version() int {
	switch {
	case s.Map != nil, s.Padding != nil:
		return 3
	case s.SourceMarks != nil:
		return 2
	}
	return 1
}

// storedAnyVersion has the fields of all versions.
type storedAnyVersion struct {
	stored
	storedOptional
}

// MarshalJSON encodes the checkpoint in the versioned format.
func (c Checkpoint) MarshalJSON() ([]byte, error) {
	var optional storedOptional
	if !c.SourceMarks.IsZero() {
		optional.SourceMarks = &c.SourceMarks
	}
	if c.Map != (Map{}) {
		optional.Map = &c.Map
	}
	if c.Padding.Active() {
		optional.Padding = &c.Padding
	}
	version, acked := optional.version(), c.AckedAt.UTC()
	return json.Marshal(storedAnyVersion{stored{
		V: &version, Topic: &c.Partition.Topic, Partition: &c.Partition.Partition,
		SourceOffset: &c.SourceOffset, TargetOffset: &c.TargetOffset, Sequence: &c.Sequence,
		ProducerID: &c.ProducerID, ProducerEpoch: &c.ProducerEpoch,
		SourceTopicID: &c.SourceTopicID, TargetTopicID: &c.TargetTopicID, LeaderEpoch: &c.LeaderEpoch,
		Fingerprint: &c.Fingerprint, Writer: &c.Writer, Opened: &c.Opened, Clean: &c.Clean, AckedAt: &acked,
	}, optional})
}

// UnmarshalJSON decodes the versioned format strictly. An unknown version, an unknown or missing field, or an invalid
// value is an error, because a field that defaulted to zero could make the partition be mirrored again from the start.
func (c *Checkpoint) UnmarshalJSON(text []byte) error {
	var s storedAnyVersion
	if err := decodeStrict(text, &s, 1, 2, Version); err != nil {
		return fmt.Errorf("decode checkpoint: %w", err)
	}
	if *s.V != s.version() {
		return fmt.Errorf("decode checkpoint: v is %d, but the fields belong to version %d", *s.V, s.version())
	}
	read := Checkpoint{
		Partition:    route.Partition{Topic: *s.Topic, Partition: *s.Partition},
		SourceOffset: *s.SourceOffset, TargetOffset: *s.TargetOffset, Sequence: *s.Sequence,
		ProducerID: *s.ProducerID, ProducerEpoch: *s.ProducerEpoch,
		SourceTopicID: *s.SourceTopicID, TargetTopicID: *s.TargetTopicID, LeaderEpoch: *s.LeaderEpoch,
		Fingerprint: *s.Fingerprint, Writer: *s.Writer, Opened: *s.Opened, Clean: *s.Clean, AckedAt: *s.AckedAt,
	}
	if s.SourceMarks != nil {
		read.SourceMarks = *s.SourceMarks
	}
	if s.Map != nil {
		read.Map = *s.Map
	}
	if s.Padding != nil {
		read.Padding = *s.Padding
	}
	if err := read.Validate(); err != nil {
		return fmt.Errorf("decode checkpoint: %w", err)
	}
	*c = read
	return nil
}

// Validate returns an error that lists every invalid field, with its value and its limit.
func (c Checkpoint) Validate() error {
	var errs []error
	atLeast := func(name string, value, bound int64) {
		if value < bound {
			errs = append(errs, fmt.Errorf("checkpoint %s: %s is %d, must be at least %d", c.Partition, name, value, bound))
		}
	}
	if c.Partition.Topic == "" {
		errs = append(errs, errors.New("checkpoint: topic is empty"))
	}
	if c.Foreign {
		errs = append(errs, fmt.Errorf("checkpoint %s: cannot store a checkpoint that is marked as foreign (its offset was written by another program)", c.Partition))
	}
	atLeast("partition", int64(c.Partition.Partition), 0)
	atLeast("source_offset", int64(c.SourceOffset), -1)
	atLeast("target_offset", int64(c.TargetOffset), -1)
	atLeast("sequence", int64(c.Sequence), 0)
	atLeast("producer_id", c.ProducerID, -1)
	atLeast("leader_epoch", int64(c.LeaderEpoch), -1)
	if c.SourceMarks != (route.LogMarks{}) {
		atLeast("source_marks.first.next_offset", int64(c.SourceMarks.First.Next), 1)
		atLeast("source_marks.last.next_offset", int64(c.SourceMarks.Last.Next), 1)
	}
	if c.ProducerID >= 0 {
		atLeast("producer_epoch", int64(c.ProducerEpoch), 0)
	} else {
		atLeast("producer_epoch", int64(c.ProducerEpoch), -1)
	}
	return errors.Join(append(errs, c.validatePadding())...)
}

// TargetMark precedes the number of the target partition at the end of a Fingerprint.
const TargetMark = ">"

// TargetPartition returns the number of the target partition. The Fingerprint has that number if it differs from the
// number of the source partition.
func (c Checkpoint) TargetPartition() int32 {
	_, number, _ := strings.Cut(c.Fingerprint, TargetMark)
	if n, err := strconv.ParseInt(number, 10, 32); err == nil {
		return int32(n)
	}
	return c.Partition.Partition
}

// Idempotent reports whether the partition is written with a producer ID. Otherwise delivery is at least once.
func (c Checkpoint) Idempotent() bool { return c.ProducerID >= 0 }

// Equal reports whether two checkpoints have the same content. It compares AckedAt as an instant, because a stored time
// loses its location and its monotonic clock reading.
func (c Checkpoint) Equal(d Checkpoint) bool {
	if !c.AckedAt.Equal(d.AckedAt) {
		return false
	}
	c.AckedAt, d.AckedAt = time.Time{}, time.Time{}
	return c == d
}

// decodeStrict decodes one JSON object into a struct whose fields are all pointers. The object's "v" field must be a
// known version, and its keys must match the fields of the struct exactly.
func decodeStrict(text []byte, into any, known ...int) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(into)
	if err == nil {
		if _, end := d.Token(); !errors.Is(end, io.EOF) {
			err = errors.New("unexpected data after the JSON object")
		}
	}
	err = cmp.Or(err, missing(reflect.ValueOf(into).Elem()))
	return cmp.Or(checkVersion(text, known), err) // report an unknown version first; it explains any other error
}

func checkVersion(text []byte, known []int) error {
	var version struct {
		V *int `json:"v"`
	}
	switch err := json.Unmarshal(text, &version); {
	case err != nil:
		return err
	case version.V == nil:
		return errors.New("the version field \"v\" is missing")
	case !slices.Contains(known, *version.V):
		return &VersionError{Got: *version.V, Known: slices.Max(known)}
	}
	return nil
}

// missing returns an error that lists the nil fields of a struct of pointers. A nil field was absent or null in the
// JSON. Fields with the option omitzero may be absent.
func missing(v reflect.Value) error {
	var errs []error
	for i := range v.NumField() { // reflect.VisibleFields would cost more than decoding the JSON
		switch field := v.Field(i); {
		case field.Kind() == reflect.Struct: // embedded
			errs = append(errs, missing(field))
		case field.IsNil():
			if name, option, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ","); option != "omitzero" {
				errs = append(errs, fmt.Errorf("missing field %s", name))
			}
		}
	}
	return errors.Join(errs...)
}
