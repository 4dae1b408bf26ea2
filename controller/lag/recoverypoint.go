package lag

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/route"
)

const (
	// MaxInterval is the longest allowed time between two measurements.
	MaxInterval = 10 * time.Second
	// minInterval is the time after which a failed measurement is repeated, and a new partition is measured.
	minInterval = time.Second
	listTimeout = 10 * time.Second
	// readTimeout limits the time that one measurement spends on Fetch requests. The remaining partitions are read by
	// later measurements.
	readTimeout = 5 * time.Second
)

// Source reads the source cluster. Both methods return the results of the partitions that succeeded, even with an
// error.
type Source interface {
	// LogEnds returns the log end offsets, which include the records of open transactions.
	LogEnds(ctx context.Context, parts []route.Partition) (LogEnds, error)
	// FirstRecords returns the first record of each range; see logscan.FirstRecords.
	FirstRecords(ctx context.Context, ranges map[route.Partition]logscan.Range) (map[route.Partition]logscan.First, error)
}

// LogEnds holds the log end offsets of some partitions, and the IDs of their topics.
type LogEnds struct {
	Offsets  map[route.Partition]route.Offset
	TopicIDs map[string]route.TopicID // zero if the cluster has no topic IDs
}

// NewSource returns the Source that reads a real cluster.
func NewSource(client *wire.Client) Source { return kafkaSource{client} }

type kafkaSource struct{ client *wire.Client }

// LogEnds implements Source.
func (s kafkaSource) LogEnds(ctx context.Context, parts []route.Partition) (LogEnds, error) {
	offsets, metadata, err := s.client.EndOffsets(ctx, parts, false)
	if metadata == nil {
		return LogEnds{}, err
	}
	ids := make(map[string]route.TopicID, len(metadata.Topics))
	for name, topic := range metadata.Topics {
		ids[name] = topic.ID
	}
	return LogEnds{Offsets: offsets, TopicIDs: ids}, err
}

// FirstRecords implements Source.
func (s kafkaSource) FirstRecords(
	ctx context.Context, ranges map[route.Partition]logscan.Range,
) (map[route.Partition]logscan.First, error) {
	return logscan.FirstRecords(ctx, s.client, ranges)
}

// Route reports the progress of the mirrored partitions. A controller that is not the leader has no
// partitions, or those of its own process while there is no leader.
type Route interface {
	// PartitionCount returns the number of partitions. It does no I/O.
	PartitionCount() int
	// Progress returns the progress of every partition.
	Progress(ctx context.Context) []Progress
}

// Monitor measures the recovery points of one route. Its methods are safe for concurrent use. The zero value makes no
// measurements, and knows only what the workers report.
type Monitor struct {
	mu        sync.Mutex
	histories map[route.Partition]*history
}

// RecoveryPoint describes the source records of a partition that the target lacks.
type RecoveryPoint struct {
	// Age is the age of the oldest such record at the time Progress.At. It is 0 if there is none, and Unknown if that
	// cannot be determined. It is an estimate, and can be too low by seconds.
	Age time.Duration
	// CompleteUntil is the latest time at which the source had no such record, or the zero time if that is unknown. It is
	// proven by a ListOffsets response, so it can be too early by one interval, but is never too late.
	CompleteUntil time.Time
	// Recreated is true if the source has another topic with the name of the one that the progress describes.
	Recreated bool
}

// RecoveryPoint returns the recovery point of a partition. It does no I/O.
func (m *Monitor) RecoveryPoint(p Progress) RecoveryPoint {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.histories[p.Partition]
	if h == nil {
		h = newHistory()
	}
	point := RecoveryPoint{Age: h.age(p), Recreated: h.recreatedSince(p)}
	if !p.Halted && !h.refersToOldLog(p) {
		point.CompleteUntil, _ = h.bounds(h.position(p))
	}
	return point
}

// Run measures the route at the given interval, which must not exceed MaxInterval, until ctx ends.
func (m *Monitor) Run(ctx context.Context, interval time.Duration, r Route, source Source, log hclog.Logger) {
	var due time.Time
	measured := 0
	failures := 0
	backoff.Every(ctx, min(interval, minInterval), func() {
		start := time.Now()
		count := r.PartitionCount()
		if count == measured && start.Before(due) {
			return
		}
		ranges, err := m.listEnds(ctx, r.Progress(ctx), source)
		if err != nil { // the lag measurement and the workers already report an unreachable source
			log.Debug("failed to list the log end offsets of the source; retrying", "error", err)
			due = start
		} else {
			measured = count
			due = start.Add(interval - minInterval/2) // without the margin, jitter would skip a tick
		}
		if err = m.readRecords(ctx, ranges, source); err == nil {
			failures = 0
			return
		}
		failures++
		if failures == 2 && ctx.Err() == nil { // the first failure may be only a dead connection
			log.Warn("failed to read record timestamps from the source; the recovery point may be unknown or too high",
				"error", err)
		}
	})
}

// listEnds adds the current log end offsets to the histories. It returns the ranges whose first record must be read.
func (m *Monitor) listEnds(
	ctx context.Context, progress []Progress, source Source,
) (map[route.Partition]logscan.Range, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	parts := make([]route.Partition, len(progress))
	for i := range progress {
		parts[i] = progress[i].Partition
	}
	now := time.Now() // a record that the response does not include was appended after this time
	ends, err := source.LogEnds(ctx, parts)

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.histories == nil {
		m.histories = map[route.Partition]*history{}
	}
	ranges := map[route.Partition]logscan.Range{}
	for _, p := range progress {
		h := m.histories[p.Partition]
		if h == nil {
			h = newHistory()
			m.histories[p.Partition] = h
		}
		end, listed := ends.Offsets[p.Partition]
		if !listed {
			end = route.NoOffset
		}
		h.listedID = cmp.Or(ends.TopicIDs[p.Partition.Topic], h.listedID)
		if h.observe(p, end, now) {
			ranges[p.Partition] = logscan.Range{From: h.offset, To: end, SkipDeleted: p.NeverStarted}
		}
	}
	m.histories = onlyOf(m.histories, parts)
	return ranges, err
}

// onlyOf returns the histories of some partitions. The map must have all of them.
func onlyOf[H any](histories map[route.Partition]H, parts []route.Partition) map[route.Partition]H {
	if len(histories) == len(parts) {
		return histories
	}
	kept := make(map[route.Partition]H, len(parts))
	for _, p := range parts {
		kept[p] = histories[p]
	}
	return kept
}

func (m *Monitor) readRecords(ctx context.Context, ranges map[route.Partition]logscan.Range, source Source) error {
	if len(ranges) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	records, err := source.FirstRecords(ctx, ranges)
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, record := range records {
		m.histories[p].setRecord(ranges[p].From, record)
	}
	if ctx.Err() != nil && len(records) > 0 {
		return nil // there were too many partitions for one measurement
	}
	return err
}

// Unknown is the age of a partition whose recovery point cannot be determined.
const Unknown time.Duration = -1

// Progress describes how far one partition has been mirrored.
type Progress struct {
	Partition route.Partition
	// Acked is the source offset before which all records are on the target, or NoOffset if it is unknown.
	Acked route.Offset
	// TopicID identifies the source topic to which Acked refers. It is zero if it is unknown.
	TopicID route.TopicID
	// NeverStarted is true if the partition has no checkpoint. Its whole log then counts as missing from the target.
	NeverStarted bool
	// End is the log end offset of the source according to the worker, or NoOffset.
	End route.Offset
	// Oldest is the timestamp of the first record in the worker's queue. It is zero if there is none.
	Oldest time.Time
	// LaggingSince is when the worker first saw the current lag. It is zero if there is no lag.
	LaggingSince time.Time
	// CaughtUp is true if the worker is fetching and has copied all records up to the last stable offset.
	CaughtUp bool
	// Halted is true if the partition is halted, and Acked may refer to a deleted topic or to another target cluster.
	Halted bool
	// SourceUnreachable is true if a worker cannot reach the source.
	SourceUnreachable bool
	// At is the time at which the other fields were true.
	At time.Time
}

// listing is a log end offset, with the first and the last time at which the source returned it.
type listing struct {
	end         route.Offset
	first, last time.Time
}

const (
	// maxListings limits the history of a partition.
	maxListings = 32
	// passedListings is how many listings are kept after the mirror has passed them. When a worker dies, the known
	// progress of its partitions moves back to their checkpoints.
	passedListings = 3
	// maxListingAge is how long a listing proves that no record is missing. It matters when a controller becomes the
	// leader again, and when its process was frozen.
	maxListingAge = MaxInterval + listTimeout + readTimeout + 5*time.Second
)

// history is what the Monitor knows about one partition. It does no I/O.
type history struct {
	listings []listing    // in ascending order of offset and of time
	failed   bool         // the latest ListOffsets request failed
	offset   route.Offset // the progress at the latest measurement; NoOffset if unknown
	// shrunk is true if the log has ended before offset, and the progress has not changed since then.
	shrunk bool
	// listedID is the topic ID of the latest listing, and offsetID that of offset. A recreated topic can outgrow its
	// predecessor between two listings.
	listedID, offsetID route.TopicID
	// record is the first record at or after the offset recordFrom. recordFrom is NoOffset if no record has been read.
	record     logscan.First
	recordFrom route.Offset
}

func newHistory() *history { return &history{offset: route.NoOffset, recordFrom: route.NoOffset} }

// observe adds a measurement. The progress must have been read before the log end offset was listed. end is NoOffset if
// the listing failed. observe reports whether the record at h.offset should be read from the source.
func (h *history) observe(progress Progress, end route.Offset, now time.Time) (read bool) {
	if progress.Acked >= 0 || progress.NeverStarted {
		h.shrunk = h.shrunkSince(progress)
		h.offset = max(progress.Acked, 0)
		h.offsetID = progress.TopicID
	}
	h.failed = end < 0
	if h.failed {
		return false
	}
	h.shrunk = h.shrunk || end < h.offset
	// A worker that has caught up is usually a few records behind the log end offset, because of new records and short
	// transactions. Only a record that is still missing after a whole interval is worth a Fetch request.
	_, seen := h.bounds(h.offset)
	h.addListing(end, now)
	if !progress.Oldest.IsZero() {
		h.setRecord(h.offset, logscan.First{Offset: h.offset, Found: true, Time: progress.Oldest})
	}
	offset := h.position(progress)
	return offset >= 0 && offset < end && !h.hasRecord(offset) && (!progress.CaughtUp || !seen.IsZero())
}

// refersToOldLog reports whether the progress is from before a truncation or a recreation of the source's log. New records
// then have offsets that seem to be copied. The worker of a paused partition does not notice that.
func (h *history) refersToOldLog(p Progress) bool {
	return h.shrunkSince(p) || h.recreatedSince(p)
}

// recreatedSince reports whether the latest listing is of another topic than the progress.
func (h *history) recreatedSince(p Progress) bool {
	if p.Acked < 0 { // as in position
		return h.listedID.Differs(h.offsetID)
	}
	return h.listedID.Differs(p.TopicID)
}

// shrunkSince reports whether the log has ended before the progress.
func (h *history) shrunkSince(p Progress) bool {
	return h.shrunk && (p.Acked == h.offset || p.Acked < 0 && !p.NeverStarted)
}

func (h *history) setRecord(from route.Offset, r logscan.First) {
	h.recordFrom = from
	h.record = r
}

func (h *history) hasRecord(offset route.Offset) bool {
	return h.record.Found && h.record.Offset == offset
}

func (h *history) addListing(end route.Offset, now time.Time) {
	last := len(h.listings) - 1
	switch {
	case last >= 0 && h.listings[last].end == end:
		h.listings[last].last = now
		return
	case last >= 0 && h.listings[last].end > end: // the log was truncated or recreated, so its offsets have new records
		h.listings = h.listings[:0]
		h.setRecord(route.NoOffset, logscan.First{})
	}
	h.listings = append(h.listings, listing{end: end, first: now, last: now})
	h.listings = slices.Delete(h.listings, 0, max(0, h.firstAfter(h.offset)-passedListings))
	if len(h.listings) > maxListings {
		h.dropDensest()
	}
}

// dropDensest removes the listing whose neighbors are closest in time. Without a listing, the bounds of its records are
// wider but still true.
func (h *history) dropDensest() {
	spacing := func(i int) time.Duration { return h.listings[i+1].first.Sub(h.listings[i-1].last) }
	densest := passedListings + 1
	for i := densest; i < len(h.listings)-1; i++ {
		if spacing(i) < spacing(densest) {
			densest = i
		}
	}
	h.listings = slices.Delete(h.listings, densest, densest+1)
}

// firstAfter returns the index of the first listing that includes the record at offset, or len(h.listings).
func (h *history) firstAfter(offset route.Offset) int {
	if i := slices.IndexFunc(h.listings, func(l listing) bool { return l.end > offset }); i >= 0 {
		return i
	}
	return len(h.listings)
}

// bounds returns the last time at which the record at offset was absent from the source, and the first time at which it
// was seen there. Each is zero if there is no such listing.
func (h *history) bounds(offset route.Offset) (absent, seen time.Time) {
	i := h.firstAfter(offset)
	if i > 0 {
		absent = h.listings[i-1].last
	}
	if i < len(h.listings) {
		seen = h.listings[i].first
	}
	return absent, seen
}

// position returns the offset of the first record that may be missing from the target, or NoOffset. It skips offsets
// that are known to hold only transaction markers.
func (h *history) position(p Progress) route.Offset {
	offset := p.Acked
	if offset < 0 {
		offset = h.offset
	}
	if h.recordFrom >= 0 && h.recordFrom <= offset {
		return max(offset, h.record.Offset)
	}
	return offset
}

// age returns the recovery point at the time progress.At, or Unknown.
func (h *history) age(progress Progress) time.Duration {
	offset := h.position(progress)
	if offset < 0 {
		return Unknown
	}
	if progress.CaughtUp && !h.failed && !h.hasRecord(offset) {
		return 0
	}
	absent, seen := h.bounds(offset)
	if seen.IsZero() && progress.End <= offset && progress.Oldest.IsZero() {
		return h.ageWithoutLag(progress, offset)
	}
	if seen.IsZero() && !absent.IsZero() && !h.failed && progress.LaggingSince.After(absent) {
		// The record is newer than the latest listing, and the worker knows its arrival better.
		absent = progress.LaggingSince
	}
	return h.ageOfRecord(progress, offset, absent, seen)
}

// ageOfRecord returns the age of the missing record at offset. absent and seen are the results of bounds.
func (h *history) ageOfRecord(p Progress, offset route.Offset, absent, seen time.Time) time.Duration {
	appended := p.Oldest
	if appended.IsZero() && h.record.Offset <= offset { // an earlier record stands in until the next measurement
		appended = h.record.Time
	}
	if appended.Before(absent) { // also true for a missing timestamp
		appended = absent
	}
	if !seen.IsZero() && (appended.After(seen) || appended.IsZero() && h.hasRecord(offset)) {
		appended = seen
	}
	if appended.IsZero() {
		return Unknown
	}
	return max(p.At.Sub(appended), time.Millisecond) // 0 would mean that no record is missing
}

// ageWithoutLag returns the recovery point of a partition for which no missing record is known.
func (h *history) ageWithoutLag(p Progress, offset route.Offset) time.Duration {
	if len(h.listings) == 0 {
		return Unknown
	}
	latest := h.listings[len(h.listings)-1]
	switch since := p.At.Sub(latest.last); {
	case h.failed || p.SourceUnreachable || since > maxListingAge:
		return max(since, time.Millisecond)
	case p.Halted && offset > 0, h.offset > latest.end: // the offset may not refer to the records that the source has now
		return Unknown
	}
	return 0
}
