package offsets

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/route"
)

// Checkpoint is the stored mirroring progress of one source partition. All forwarded records before SourceOffset have
// been acknowledged by the target with acks=all.
type Checkpoint struct {
	// Partition is the source topic-partition.
	Partition route.Partition `json:"-"`
	// SourceOffset is the next source offset to forward, or -1 if the start offset has not been resolved yet.
	SourceOffset route.Offset `json:"source_offset"`
	// TargetOffset is the target offset after the last forwarded record, or -1 if unknown.
	TargetOffset route.Offset `json:"target_offset"`
	// Sequence is the producer sequence number of the record at SourceOffset, from 0 to 2³¹-1.
	Sequence int32 `json:"sequence"`
	// ProducerID is the ID of the idempotent producer on the target (KIP-98), or -1 if none is used.
	ProducerID int64 `json:"producer_id"`
	// ProducerEpoch is the epoch of ProducerID. Without a producer ID, only the store compares epochs (see [Advance]),
	// and -1 means that no worker has mirrored the partition yet.
	ProducerEpoch int16 `json:"producer_epoch"`
	// SourceTopicID distinguishes a recreated source topic from a truncated one (KIP-516). It is zero if unknown.
	SourceTopicID route.TopicID `json:"source_topic_id"`
	// SourceMarks are used to detect a recreated source topic when SourceTopicID is unknown. They are zero if none have
	// been recorded.
	SourceMarks route.LogMarks `json:"source_marks,omitzero"`
	// TargetTopicID is used to detect a recreated target topic. It is zero if unknown.
	TargetTopicID route.TopicID `json:"target_topic_id"`
	// LeaderEpoch is the source leader epoch of the last forwarded batch (KIP-320), or -1 if unknown.
	LeaderEpoch int32 `json:"leader_epoch"`
	// Fingerprint is the digest of the filter and transform that were in use, or empty if there were none. A
	// different handler may produce different records, so Sequence is then invalid and the producer epoch must be bumped.
	Fingerprint string `json:"fingerprint"`
	// Mode has the other settings that were in use. A change of them also starts a new producer epoch.
	Mode Mode `json:"mode,omitzero"`
	// Writer is the name of the worker that wrote the checkpoint.
	Writer string `json:"writer"`
	// Opened is true once the target has acknowledged a batch with this producer ID and epoch with acks=all. Only then
	// is it safe to pipeline produce requests.
	Opened bool `json:"opened"`
	// Clean is true after a clean shutdown: the worker had no records in flight beyond this checkpoint when it stopped.
	// Only the worker that wrote the previous checkpoint may change Clean from false to true (see [Advance]).
	Clean bool `json:"clean"`
	// AckedAt is the time of the target's last acks=all acknowledgement for this producer ID. It is zero if there has
	// been no acknowledgement. It is also zero if the worker found unacknowledged records on the target and then
	// started this producer epoch.
	AckedAt time.Time `json:"acked_at"`
	// LostOffsets is how far below TargetOffset the target has stored a later batch, or 0. Further batches can hide that
	// loss from the next worker, so the partition stays halted until a reset or the policy route.on.target_lost ends it.
	LostOffsets route.Offset `json:"lost_offsets,omitzero"`
	// ProducerStart separates the copies that have ProducerID from the earlier records of the target partition.
	ProducerStart ProducerStart `json:"producer_start,omitzero"`
	// Map is the offset map. If it is zero, the map is derived from the other fields. Read it with Translate.
	Map Map `json:"offset_map,omitzero"`
	// Continuity shows whether the keys of a compacted partition may differ.
	Continuity route.Continuity `json:"continuity,omitzero"`
	// Padding is set while the target partition is being padded. SourceOffset and TargetOffset are then -1.
	Padding Padding `json:"padding,omitzero"`
	// Owners lists the runs of the partition that have not confirmed their stop. A cutover must fence them on the target.
	// Save ignores this field, and changes the stored list according to Run and Stopped.
	Owners Owners `json:"owners,omitzero"`
	// Run adds the Writer to the stored Owners when the checkpoint is saved. With Stopped, it removes the Writer instead,
	// which confirms that none of its requests can append a record any more. Neither field is stored.
	Run     string `json:"-"`
	Stopped bool   `json:"-"`
	// Sealed is true after a promotion. No worker starts from the checkpoint, and only a seed can replace it.
	Sealed bool `json:"sealed,omitzero"`
	// Foreign is true if SourceOffset was written by another program, such as uReplicator or an operator's ZooKeeper
	// client. Only ProducerID, ProducerEpoch, the topic IDs, the map, the padding, Owners and Sealed are
	// kept from the previous checkpoint (-1 and zero if there was none). The next write must use a newer epoch or a
	// different producer ID. Foreign is set by Load and is never stored.
	Foreign bool `json:"-"`
}

// storedCheckpoint is the JSON format, which docs/development/formats.md describes.
type storedCheckpoint struct {
	V      int    `json:"v"`
	Topic  string `json:"topic"`
	Number int32  `json:"partition"`
	checkpointFields
}

// checkpointFields is a Checkpoint without its methods, so that encoding it does not call MarshalJSON again.
type checkpointFields Checkpoint

// MarshalJSON encodes the checkpoint in the versioned format.
func (c Checkpoint) MarshalJSON() ([]byte, error) {
	c.AckedAt = c.AckedAt.UTC()
	return json.Marshal(storedCheckpoint{format.Version, c.Partition.Topic, c.Partition.Partition, checkpointFields(c)})
}

// UnmarshalJSON decodes the versioned format strictly. An unknown version, an unknown or missing field, or an invalid
// value is an error, because a field that defaulted to zero could make the partition be mirrored again from the start.
func (c *Checkpoint) UnmarshalJSON(text []byte) error {
	var s storedCheckpoint
	if err := decodeStrict(text, &s); err != nil {
		return fmt.Errorf("decode checkpoint: %w", err)
	}
	read := Checkpoint(s.checkpointFields)
	read.Partition = route.Partition{Topic: s.Topic, Partition: s.Number}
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
		errs = append(errs, fmt.Errorf(
			"checkpoint %s: cannot store a checkpoint that is marked as foreign (its offset was written by another program)",
			c.Partition,
		))
	}
	atLeast("partition", int64(c.Partition.Partition), 0)
	atLeast("source_offset", int64(c.SourceOffset), -1)
	atLeast("target_offset", int64(c.TargetOffset), -1)
	atLeast("lost_offsets", int64(c.LostOffsets), 0)
	atLeast("sequence", int64(c.Sequence), 0)
	atLeast("producer_id", c.ProducerID, -1)
	atLeast("leader_epoch", int64(c.LeaderEpoch), -1)
	atLeast("mode.target_partition", int64(c.Mode.TargetPartition), 0)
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

// Mode describes how a partition is copied. The zero value means read_committed, exactly-once delivery, and the target
// partition with the number of the source partition.
type Mode struct {
	// Seed is true if the leader has stored the checkpoint at a cutover, and no worker has started from it yet. The mode
	// of a worker never has it, so the worker starts a new producer epoch with its own configuration.
	Seed bool `json:"seed,omitzero"`
	// ReadUncommitted is true if the records of aborted and open transactions are copied too.
	ReadUncommitted bool `json:"read_uncommitted,omitzero"`
	// AtLeastOnce is true if the records are produced without a producer ID.
	AtLeastOnce bool `json:"at_least_once,omitzero"`
	// DropLoops is true if the route has `loops: drop`. The cluster IDs of the route and the topic IDs of the checkpoint
	// then decide which records are dropped.
	DropLoops bool `json:"drop_loops,omitzero"`
	// Renumbered is true if the target partition has another number than the source partition. TargetPartition is then
	// that number, and otherwise 0. Use Checkpoint.TargetPartition and Checkpoint.SetTargetPartition.
	Renumbered      bool  `json:"renumbered,omitzero"`
	TargetPartition int32 `json:"target_partition,omitzero"`
}

// TargetPartition returns the number of the target partition.
func (c Checkpoint) TargetPartition() int32 {
	if c.Mode.Renumbered {
		return c.Mode.TargetPartition
	}
	return c.Partition.Partition
}

// SetTargetPartition sets the number of the target partition. Call it after setting Partition.
func (c *Checkpoint) SetTargetPartition(number int32) {
	c.Mode.Renumbered = number != c.Partition.Partition
	c.Mode.TargetPartition = 0
	if c.Mode.Renumbered {
		c.Mode.TargetPartition = number
	}
}

// Rewrites reports whether the records pass through a filter or a transform, or get a provenance header.
func (c Checkpoint) Rewrites() bool { return c.Fingerprint != "" || c.Mode.DropLoops }

// HasProducerID reports whether the checkpoint has a producer ID. It has none before a worker has started the partition, as
// after an import of offsets, and with at-least-once delivery.
func (c Checkpoint) HasProducerID() bool { return c.ProducerID >= 0 }

// Equal reports whether two checkpoints have the same content. It compares AckedAt as an instant, because a stored time
// loses its location and its monotonic clock reading.
func (c Checkpoint) Equal(d Checkpoint) bool {
	if !c.AckedAt.Equal(d.AckedAt) {
		return false
	}
	c.AckedAt = time.Time{}
	d.AckedAt = time.Time{}
	return c == d
}

// decodeStrict decodes one JSON object into a struct. The object's keys must match the fields of the struct exactly,
// except that fields with the option omitzero may be absent.
func decodeStrict[T any](text []byte, into *T) error {
	if known, ok := decodeCanonical[T](text); ok {
		*into = known
		return nil
	}
	present, err := CheckVersion(text) // an unknown version explains any other error, so it is reported first
	if err != nil {
		return err
	}
	if err := format.Decode(text, into); err != nil {
		return err
	}
	return missing(reflect.TypeFor[T](), present)
}

// CheckVersion splits a JSON object into its fields, and applies format.CheckVersion to its field "v".
func CheckVersion(text []byte) (fields map[string]*json.RawMessage, err error) {
	if err = json.Unmarshal(text, &fields); err != nil {
		return nil, err
	}
	if fields["v"] == nil {
		return nil, errors.New("the version field \"v\" is missing")
	}
	var version int
	if err := json.Unmarshal(*fields["v"], &version); err != nil {
		return fields, err
	}
	return fields, format.CheckVersion(version)
}

// decodeCanonical decodes a text that is exactly what this version writes, and reports false for any other text. Such a
// text has no unknown or missing field. This test takes less than half the time of the search for those fields, and a
// leader reads every checkpoint several times a minute.
func decodeCanonical[T any](text []byte) (value T, ok bool) {
	current := bytes.HasPrefix(text, fmt.Appendf(nil, `{"v":%d,`, format.Version))
	if !current || bytes.Contains(text, []byte("null")) || json.Unmarshal(text, &value) != nil {
		return value, false
	}
	again, err := json.Marshal(&value)
	return value, err == nil && bytes.Equal(again, text)
}

// missing returns an error that lists the required fields of a struct that are absent or null in the JSON.
func missing(t reflect.Type, present map[string]*json.RawMessage) error {
	var errs []error
	for field := range t.Fields() { // reflect.VisibleFields would cost more than decoding the JSON
		switch name, option, _ := strings.Cut(field.Tag.Get("json"), ","); {
		case field.Anonymous:
			errs = append(errs, missing(field.Type, present))
		case name != "-" && option != "omitzero" && present[name] == nil:
			errs = append(errs, fmt.Errorf("missing field %s", name))
		}
	}
	return errors.Join(errs...)
}

// Padding describes the filler records that advance the log end offset of a target partition to the source offset at
// which copying starts (route.preserve_offsets). It is stored before the first filler is written, so that every owner
// of the partition sends the same sequence number for the same offset. The zero value means no padding.
type Padding struct {
	// From is the log end offset of the target partition before the first filler. It has sequence number 0.
	From route.Offset `json:"from"`
	// To is the source offset at which copying starts. The last filler has the offset before it.
	To route.Offset `json:"to"`
	// ProducerID is used only for fillers, so that they do not affect the sequence numbers of copied records.
	ProducerID int64 `json:"producer_id"`
	// CopyTo is set for a compacted partition with From equal to To. The padding itself then copies the source's records
	// before the offset CopyTo, with ProducerID and with fillers between them. It is -1 until that offset has been chosen.
	CopyTo route.Offset `json:"copy_to,omitzero"`
	// LeaderEpoch is the leader epoch of the source's next batch at CopyTo when that offset was chosen, or -1 if unknown.
	LeaderEpoch int32 `json:"leader_epoch,omitzero"`
	// BeganMs is the time at which CopyTo was chosen, in Unix milliseconds.
	BeganMs int64 `json:"began_ms,omitzero"`
}

// Copies reports whether the batches of the padding's producer ID hold mirrored records as well as fillers.
func (p Padding) Copies() bool { return p.CopyTo > 0 }

// Active reports whether the partition is being padded.
func (p Padding) Active() bool { return p != Padding{} }

// BeginPadding returns the checkpoint to store while the target partition is padded up to c.SourceOffset. The result has
// no offsets, so no reader can translate an offset of the partition or take it for caught up.
func (c Checkpoint) BeginPadding(producerID int64) Checkpoint {
	c.Padding = Padding{From: c.TargetOffset, To: c.SourceOffset, ProducerID: producerID}
	if c.TargetOffset == c.SourceOffset { // only the holes after the start offset are left to pad
		c.Padding.CopyTo = route.NoOffset
	}
	c.SourceOffset = route.NoOffset
	c.TargetOffset = route.NoOffset
	c.Map = Map{}
	return c
}

// EndPadding is the reverse of BeginPadding. end is the target offset that the padding has reached.
func (c Checkpoint) EndPadding(end route.Offset) Checkpoint {
	c.SourceOffset = c.Padding.To
	c.TargetOffset = end
	c.Padding = Padding{}
	return c
}

func (c Checkpoint) validatePadding() error {
	switch p := c.Padding; {
	case !p.Active():
		return nil
	case p.From < 0 || p.To < p.From || (p.To == p.From) != (p.CopyTo != 0) || p.Copies() && p.CopyTo <= p.To || p.ProducerID < 0:
		return fmt.Errorf("checkpoint %s: invalid padding from offset %d to offset %d with producer ID %d",
			c.Partition, p.From, p.To, p.ProducerID)
	case c.SourceOffset != route.NoOffset:
		return fmt.Errorf("checkpoint %s: source_offset is %d, must be -1 during padding", c.Partition, c.SourceOffset)
	}
	return nil
}

// IsSeed reports whether the leader has stored the checkpoint at a cutover, and no worker has started from it yet.
func (c Checkpoint) IsSeed() bool { return c.Mode.Seed }

// NotStarted returns a checkpoint without offsets and without a producer ID.
func NotStarted(p route.Partition) Checkpoint {
	return Checkpoint{
		Partition:     p,
		SourceOffset:  route.NoOffset,
		TargetOffset:  route.NoOffset,
		ProducerID:    -1,
		ProducerEpoch: -1,
		LeaderEpoch:   -1,
		Clean:         true,
	}
}

// Seal returns the sealed form of the checkpoint.
func (c Checkpoint) Seal() Checkpoint {
	if c.Foreign { // the producer ID and the padding do not belong to the offset that the other program has stored
		c.Foreign = false
		c.ProducerID = -1
		c.Padding = Padding{}
		c.Clean = true
	}
	c.Sealed = true
	return c
}
