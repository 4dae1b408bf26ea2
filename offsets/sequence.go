package offsets

import "github.com/causeway-mirror/causeway/internal/route"

// Sequences live on a circle of 2³¹: 2³¹-1 is followed by 0 (KIP-98).

// Plus is the sequence n records after seq.
func Plus(seq, n int32) int32 { return int32((int64(seq) + int64(n)) & 0x7fffffff) }

// Ahead is how many records `to` lies ahead of `from`; negative if it lies behind. Right for distances below 2³⁰.
func Ahead(from, to int32) int64 {
	d := (int64(to) - int64(from)) & 0x7fffffff
	if d >= 1<<30 {
		d -= 1 << 31
	}
	return d
}

// QueryKind says how a takeover finds the last sequence of a producer ID on the target.
type QueryKind int8

// The kinds of query.
const (
	NoQuery    QueryKind = iota // no query is due
	QueryState                  // DescribeProducers (KIP-664) and the log end offset
	QueryLog                    // as QueryState, and read the log from Query.From to its end
)

// Query is a takeover's request for the target's state of one producer ID.
type Query struct {
	Kind          QueryKind
	ProducerID    int64
	ProducerEpoch int16
	From          route.Offset // target offset to read from, for QueryLog
	Sequence      int32        // the checkpoint's sequence, where QueryResult.Stored begins
}

// Mark tells one record from others without its content.
type Mark struct {
	Digest    uint64 // of key, value and headers; never 0, which is no mark
	Timestamp int64  // in ms, as the log shows it
}

// QueryResult is the response to a Query. It describes one replica's log, replicated or not, and may be out of date a moment
// later. Only an acknowledgement with acks=all proves that a record is stored.
type QueryResult struct {
	Known     bool  // the broker has an entry for our producer id
	Epoch     int16 // of that entry
	Last      int32 // last sequence of that entry
	Timestamp int64 // of the entry's last batch, in ms; -1 when unknown
	// Forgotten says that the broker itself has no entry (its producer state expired, or it can't be asked for it) and only the log showed
	// what is known: a batch that is sent again may be stored again.
	Forgotten bool
	// First is the base sequence of the batch that ends at Last; -1 unless the log was read and shows it.
	First int32
	// LastRecord is the record at Last, so that it can be compared with the one that was counted to; the zero Mark unless First is known and
	// the record can be read.
	LastRecord Mark
	// After is the target offset that follows the record at Last; only where First is known.
	After route.Offset
	// Stored summarizes the records of Epoch that the log has from the query's Sequence to Last; only where First is known.
	Stored Run
	// TimestampsVary reports that the batches that were read do not all have the same timestamp, so that a timestamp helps
	// to identify a record; only where First is known.
	TimestampsVary bool

	Start, End route.Offset // of the target's log up to its high watermark; NoOffset when not asked
	Read       bool         // the log itself was read (QueryLog) from ReadFrom to End
	ReadFrom   route.Offset
	// Replaced says that the record at the query's From is there and is not ours.
	Replaced bool

	TopicID route.TopicID // of the target topic as it is now; zero when the broker gives none
}
