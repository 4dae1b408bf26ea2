package route

// CodeTopicRecreated is the error code for a source topic that has no topic ID and whose log no longer matches its
// LogMarks.
const CodeTopicRecreated = "TOPIC_RECREATED"

// BatchMark identifies one record batch of a source log. The zero value is no mark.
type BatchMark struct {
	Next      Offset `json:"next_offset"` // the offset that follows the batch
	CRC       uint32 `json:"crc"`
	Timestamp int64  `json:"max_timestamp"` // in ms; -1 in message format 0
}

// IsZero reports whether there is no mark.
func (m BatchMark) IsZero() bool { return m.Next == 0 }

// LogMarks identify the log of a source partition on brokers that have no topic IDs (before Kafka 2.8, KIP-516). Either
// both marks are set or none is.
type LogMarks struct {
	First BatchMark `json:"first"` // the first batch that was read
	Last  BatchMark `json:"last"`  // the batch that was read most recently
}

// IsZero reports whether there are no marks.
func (m LogMarks) IsZero() bool { return m.Last.IsZero() }
