package copyscan

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover/plan"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/kafka/batch"
	"github.com/causeway-mirror/causeway/internal/kafka/logscan"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

const (
	// concurrentScans and scanWindow limit the memory of all scans of a direction to about 30 MB.
	concurrentScans = 4
	scanWindow      = 1 << 15
	// scanLifetime is how long a scan continues, or its result is kept, while no caller asks for it.
	scanLifetime = 5 * time.Minute
	// maxUniqueRanges is the number of ranges of a partition after which a range also takes in records that have a copy.
	// With a filter, every other record can be unique.
	maxUniqueRanges = 16
)

// The purposes of scans. The deletion never relies on the scan of a dry run, which can be old.
const (
	ForDryRun   = "dry run"
	ForDeletion = "deletion"
	// ForViewer is the dry run of a viewer. A scan outlasts its request, so viewers could otherwise queue any number of
	// scans before that of an operator. They have one scan, which reads one partition at a time, and the newest request wins.
	ForViewer = "viewer"
)

// Scanner compares the records of the standby with those of the active cluster. A scan reads both logs in full, which can
// take longer than a request or an attempt at a step. It therefore runs in the background, and callers poll for its
// result.
type Scanner struct {
	source, target *boundary.Cluster
	start          func(scan func(context.Context)) context.CancelFunc // runs a scan until the end of the term at most
	running        sync.WaitGroup
	slots          chan struct{} // has an element for each partition that is being read
	viewerSlot     chan struct{} // replaces slots for ForViewer

	mu     sync.Mutex
	scans  map[string]*scan         // those whose result no caller has received yet
	listed map[string][]UniqueRange // the latest result of each topic
}

// Input describes one partition to compare.
type Input struct {
	Standby, Active route.Partition // they have the same number
	OnTarget        bool            // the standby is the target of the direction
	Stranded        []offsets.Gap   // they decide the code of a range
	Mirrored        Mirrored        // empty unless both topics are compacted

	StandbyEpoch, ActiveEpoch int32 // the leader epochs before the scan, or -1

	// logscan.CopySearch describes these fields.
	ExpiredBefore int64
	AddedHeaders  []batch.Header
	Transform     func(*batch.Record) (batch.Verdict, error)
}

// Source returns the partition on the source of the direction, by which a plan names it.
func (i *Input) Source() route.Partition {
	if i.OnTarget {
		return i.Active
	}
	return i.Standby
}

// Result is the result for one partition, with the state of the logs for which it is valid.
type Result struct {
	Input

	Err    error
	Unique []UniqueRange
	// Compacted is the number of records without a copy that Unique omits because of Input.Mirrored.
	Compacted int64

	standbyID, activeID route.TopicID
	standbyEnd          route.Offset
	Copies              route.Range // the offsets of the copies on the active cluster; empty if there are none
	compactedAtStart    bool        // a record before the first copy was taken for compacted
}

type scan struct {
	slots   chan struct{}
	stopped atomic.Bool // by StopViewerScan
	done    chan struct{}
	results []Result     // in the order of the inputs; complete when done is closed
	read    atomic.Int64 // records
	expiry  *time.Timer
	cancel  context.CancelFunc
}

// NewScanner returns a Scanner whose scans end with ctx.
func NewScanner(ctx context.Context, source, target *boundary.Cluster) *Scanner {
	s := &Scanner{
		source:     source,
		target:     target,
		slots:      make(chan struct{}, concurrentScans),
		viewerSlot: make(chan struct{}, 1),
		scans:      map[string]*scan{},
		listed:     map[string][]UniqueRange{},
	}
	s.start = func(scan func(context.Context)) context.CancelFunc {
		ctx, cancel := context.WithCancel(ctx)
		if ctx.Err() == nil {
			s.running.Go(func() { scan(ctx) })
		}
		return cancel
	}
	return s
}

// Wait returns when all scans have stopped. Call it after the context of NewScanner has ended.
func (s *Scanner) Wait() {
	s.mu.Lock()
	for _, one := range s.scans {
		one.expiry.Stop()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// Poll starts a scan, unless one is running for the same purpose and partitions, and waits for its result until ctx
// ends. It then returns a plan.ProgressError. The next call after a result starts a new scan, so no result is used
// twice.
func (s *Scanner) Poll(ctx context.Context, purpose string, inputs []Input) ([]Result, error) {
	var key strings.Builder
	key.WriteString(purpose)
	for i := range inputs {
		fmt.Fprint(&key, " ", inputs[i].OnTarget, inputs[i].Standby)
	}

	one := s.join(key.String(), inputs)
	select {
	case <-one.done:
	case <-ctx.Done():
		return nil, one.progress()
	}
	if one.stopped.Load() {
		return nil, one.progress()
	}
	s.forget(key.String(), one)
	if purpose == ForViewer { // an operator may be exporting the ranges of an earlier scan
		return one.results, nil
	}

	byTopic := map[string][]UniqueRange{}
	for i := range one.results {
		r := &one.results[i]
		byTopic[r.Source().Topic] = append(byTopic[r.Source().Topic], r.Unique...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.listed, byTopic)
	return one.results, nil
}

func (s *scan) progress() error {
	return plan.ProgressError("comparing the records of both clusters; " +
		human.Plural(s.read.Load(), "record") + " read so far")
}

// StopViewerScan ends the scan of ForViewer. The next Poll starts it again.
func (s *Scanner) StopViewerScan() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopViewerScanLocked()
}

func (s *Scanner) stopViewerScanLocked() {
	for key, one := range s.scans {
		if one.slots == s.viewerSlot {
			one.stopped.Store(true)
			one.expiry.Stop()
			one.cancel()
			delete(s.scans, key)
		}
	}
}

func (s *Scanner) join(key string, inputs []Input) *scan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.scans[key]; one != nil {
		one.expiry.Reset(scanLifetime)
		return one
	}

	one := &scan{slots: s.slots, done: make(chan struct{}), results: make([]Result, len(inputs))}
	if strings.HasPrefix(key, ForViewer) {
		s.stopViewerScanLocked()
		one.slots = s.viewerSlot
	}
	one.expiry = time.AfterFunc(scanLifetime, func() { s.forget(key, one) })
	one.cancel = s.start(func(ctx context.Context) {
		defer close(one.done)
		s.scanAll(ctx, one, inputs)
	})
	s.scans[key] = one
	return one
}

func (s *Scanner) forget(key string, one *scan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one.expiry.Stop()
	one.cancel()
	if s.scans[key] == one {
		delete(s.scans, key)
	}
}

// HasListed reports whether the latest scan of a topic has listed all offsets of a gap.
func (s *Scanner) HasListed(g *gaps.Gap) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.listed[g.Topic], func(r UniqueRange) bool { return gaps.Contains(new(r.Gap()), g) })
}

func (s *Scanner) scanAll(ctx context.Context, one *scan, inputs []Input) {
	var partitions sync.WaitGroup
	for i := range inputs {
		result := &one.results[i]
		result.Input = inputs[i]
		one.slots <- struct{}{}
		partitions.Go(func() {
			defer func() { <-one.slots }()
			result.Err = s.scanPartition(ctx, result, func(records int64) { one.read.Add(records) })
		})
	}
	partitions.Wait()
}

// scanPartition sets a result. It opens the standby first, because workers may still be copying records to it.
func (s *Scanner) scanPartition(ctx context.Context, result *Result, progress func(records int64)) error {
	standby := s.source
	active := s.target
	if result.OnTarget {
		standby, active = active, standby
	}
	all, err := standby.Open(ctx, result.Standby, false)
	if err != nil {
		return fmt.Errorf("partition %s on %s: %w", result.Standby, standby.Name, err)
	}
	readable, err := standby.Open(ctx, result.Standby, standby.ReadCommitted)
	if err != nil {
		return fmt.Errorf("partition %s on %s: %w", result.Standby, standby.Name, err)
	}
	other, err := active.Open(ctx, result.Active, active.ReadCommitted)
	if logscan.IsMissing(err) {
		other = logscan.Log{}
	} else if err != nil {
		return fmt.Errorf("partition %s on %s: %w", result.Active, active.Name, err)
	}
	result.standbyID = all.TopicID
	result.standbyEnd = all.End
	result.activeID = other.TopicID

	ranges := rangeBuilder{result: result}
	hasAppendTime := false
	search := logscan.CopySearch{
		Log:           readable,
		Other:         other,
		AddedHeaders:  result.AddedHeaders,
		ExpiredBefore: result.ExpiredBefore,
		Transform:     result.Transform,
		Dispensable:   result.Mirrored.mayHave,
		Indispensable: result.Mirrored.ExceptBatch,
		OnAppendTime:  func() { hasAppendTime = true },
		Window:        scanWindow,
		Progress:      progress,
	}
	if err = ranges.compare(ctx, search, all); err != nil {
		return err
	}

	if hasAppendTime && result.Compacted > 0 {
		replaced, err := ranges.timestampsReplaced(ctx, search, all)
		if err != nil {
			return err
		}
		if replaced { // the next pass lists every record without an equal copy
			*result = Result{Input: result.Input}
			result.Mirrored = Mirrored{}
			return s.scanPartition(ctx, result, progress)
		}
	}

	if fits, err := ranges.tail.fits(ctx, other); fits || err != nil {
		return err
	}
	// The next pass lists the records after the last copy.
	lost := offsets.Gap{From: ranges.tail.from, To: route.NoOffset}
	*result = Result{Input: result.Input}
	result.Mirrored.Except = append(slices.Clone(result.Mirrored.Except), lost)
	return s.scanPartition(ctx, result, progress)
}

// rangeBuilder turns the records of a partition into the ranges of a Result.
type rangeBuilder struct {
	result  *Result
	gap     int  // the index of the stranded gap that has the last range, or -1
	sawCopy bool // a record with a copy follows the last range
	// covered is true after a mirrored record with a copy. The log of the active cluster then covers the later records. A
	// stranded record proves nothing, because an operator may have produced it again at any later offset.
	covered bool
	tail    compactedTail
	missing int64 // the number of mirrored records without a copy before Mirrored.activeEnd
}

// compare adds all records of the standby. all is the log of the search with the isolation level read_uncommitted.
func (b *rangeBuilder) compare(ctx context.Context, search logscan.CopySearch, all logscan.Log) error {
	if err := search.Run(ctx, b.add); err != nil {
		return err
	}

	// An open transaction hides the records after the last stable offset, including committed ones. They have copies
	// if the transaction is open only because the standby has lost its commit marker.
	all.Start = max(all.Start, search.Log.End)
	search.Log = all
	search.Other.Start = max(search.Other.Start, b.result.Copies.To)
	return search.Run(ctx, b.add)
}

// timestampsReplaced reports whether the active cluster still has some of the missing records, with other timestamps. Such
// records were not compacted, and only the standby may have their original timestamps. The topic configs cannot show
// that, because a cutover changes message.timestamp.type.
func (b *rangeBuilder) timestampsReplaced(ctx context.Context, search logscan.CopySearch, all logscan.Log) (bool, error) {
	search.AnyTimestamp = true
	search.Other.End = min(search.Other.End, b.result.Mirrored.activeEnd) // an application may write a value again
	again := rangeBuilder{result: &Result{Input: b.result.Input}}
	if err := again.compare(ctx, search, all); err != nil {
		return false, err
	}
	return again.missing < b.missing, nil
}

func (b *rangeBuilder) addCompacted(offset route.Offset) {
	if !b.covered {
		b.result.compactedAtStart = true
	}
	if b.tail.records == 0 {
		b.tail.from = offset
	}
	b.tail.records++
	b.result.Compacted++
	b.sawCopy = true
}

func (b *rangeBuilder) addCopied(offset, copyOffset route.Offset) {
	copies := &b.result.Copies
	if copies.To == 0 || copyOffset < copies.From {
		copies.From = copyOffset
	}
	copies.To = max(copies.To, copyOffset+1)
	b.covered = b.covered || gapAt(b.result.Mirrored.Except, offset) < 0
	b.tail = compactedTail{activeFrom: copyOffset + 1}
	b.sawCopy = true
}

func (b *rangeBuilder) add(offset, copyOffset route.Offset) {
	result := b.result
	producedAgain := copyOffset >= result.Mirrored.activeEnd && result.Mirrored.mayHaveOffset(offset)
	if copyOffset == logscan.NoCopyNeeded || producedAgain {
		b.missing++
	}
	if copyOffset == logscan.NoCopyNeeded && (offset >= result.Mirrored.From || b.covered) {
		b.addCompacted(offset)
		return
	}

	gap := gapAt(result.Stranded, offset)
	// An inexact gap can have mirrored records. The log cleaner may remove their copies at any time, and the deletion
	// would then find records that the plan has not listed.
	unreliable := gap >= 0 && result.Stranded[gap].Inexact && result.Mirrored.To > 0
	if copyOffset >= 0 && !unreliable {
		b.addCopied(offset, copyOffset)
		return
	}

	startsRange := len(result.Unique) == 0 || gap != b.gap || b.sawCopy && len(result.Unique) < maxUniqueRanges
	if startsRange {
		next := UniqueRange{
			Topic:     result.Source().Topic,
			OnTarget:  result.OnTarget,
			TopicID:   result.standbyID,
			Partition: result.Standby.Partition,
			From:      offset,
			Code:      status.OnlyCopy,

			NextLeaderEpoch: result.StandbyEpoch + 1,
		}
		if gap >= 0 {
			next.Code = status.StrandedRecords
		}
		result.Unique = append(result.Unique, next)
	}
	last := &result.Unique[len(result.Unique)-1]
	last.To = offset + 1
	last.Records++
	b.gap = gap
	b.sawCopy = false
}

// StillValid reports whether the standby has no new record, and the active cluster has deleted no copy. The offsets do
// not show what the active cluster has compacted since the scan, so the plan warns if it compacts earlier.
func (r *Result) StillValid(standby, active *logscan.Snapshot) bool {
	// After an unclean election, a log can have other records although it is as long as before.
	if standby.LeaderEpoch(r.Standby) > r.StandbyEpoch || active.LeaderEpoch(r.Active) > r.ActiveEpoch {
		return false
	}
	own := standby.Of(r.Standby)
	if own.Err != nil || standby.Recreated(r.Standby.Topic, r.standbyID) || own.End != r.standbyEnd {
		return false
	}
	if r.Copies.To == 0 && r.Mirrored.To == 0 {
		return true
	}
	other := active.Of(r.Active)
	if r.compactedAtStart && other.Start > r.Mirrored.activeStart { // retention may have deleted the record instead
		return false
	}
	sameTopic := other.Err == nil && !active.Recreated(r.Active.Topic, r.activeID)
	return sameTopic && (r.Copies.To == 0 || other.Start <= r.Copies.From && other.End >= r.Copies.To)
}
