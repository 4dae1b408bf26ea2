package route

// CodeTopicRecreated is the error code for a source topic that was recreated on brokers without topic IDs. The worker
// detects this when the source log no longer contains the two batches recorded in LogMarks.
const CodeTopicRecreated = "TOPIC_RECREATED"

// BatchMark identifies one record batch of a source log. The zero value identifies no batch.
type BatchMark struct {
	Next      Offset `json:"next_offset"` // the offset that follows the batch
	CRC       uint32 `json:"crc"`
	Timestamp int64  `json:"max_timestamp"` // in milliseconds; -1 in message format v0, which has no timestamps
}

// IsZero reports whether m identifies no batch.
func (m BatchMark) IsZero() bool { return m.Next == 0 }

// LogMarks identifies the log of a source partition by two of its batches. It is used with brokers that have no topic
// IDs (before Kafka 2.8, KIP-516). Either both batches are set or neither is.
type LogMarks struct {
	First BatchMark `json:"first"` // the first batch that was read
	Last  BatchMark `json:"last"`  // the batch that was read most recently
}

// IsZero reports whether no batches are recorded.
func (m LogMarks) IsZero() bool { return m.Last.IsZero() }
