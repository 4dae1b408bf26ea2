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

	"github.com/causeway-mirror/causeway/controller/cutover/boundary"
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
)

// Scanner compares the records of source partitions with those of the target. A scan reads both logs in full, which can
// take longer than a request or an attempt at a step. It therefore runs in the background, and callers poll for its
// result.
type Scanner struct {
	source, target *boundary.Cluster
	start          func(scan func(context.Context)) context.CancelFunc // runs a scan until the end of the term at most
	running        sync.WaitGroup
	slots          chan struct{} // has an element for each partition that is being read

	mu     sync.Mutex
	scans  map[string]*scan         // those whose result no caller has received yet
	listed map[string][]UniqueRange // the latest result of each topic
}

// Input describes one partition to compare.
type Input struct {
	Source, Target route.Partition // they have the same number
	ExpiredBefore  int64           // see logscan.CopySearch
	AddedHeaders   []batch.Header
	Stranded       []offsets.Gap // they decide only the code of a range
}

// Result is the result for one partition, with the state of the logs for which it is valid.
type Result struct {
	Input

	Err    error
	Unique []UniqueRange

	sourceID, targetID route.TopicID
	sourceEnd          route.Offset
	Copies             route.Range // the target offsets that have the copies; empty if there are none
}

type scan struct {
	done    chan struct{}
	results []Result     // in the order of the inputs; complete when done is closed
	read    atomic.Int64 // records
	expiry  *time.Timer
	cancel  context.CancelFunc
}

// NewScanner returns a Scanner whose scans end with ctx.
func NewScanner(ctx context.Context, source, target *boundary.Cluster) *Scanner {
	s := &Scanner{
		source: source,
		target: target,
		slots:  make(chan struct{}, concurrentScans),
		scans:  map[string]*scan{},
		listed: map[string][]UniqueRange{},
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
		fmt.Fprint(&key, " ", inputs[i].Source)
	}

	one := s.join(key.String(), inputs)
	select {
	case <-one.done:
	case <-ctx.Done():
		return nil, plan.ProgressError("comparing the records of both clusters; " +
			human.Plural(one.read.Load(), "record") + " read so far")
	}
	s.forget(key.String(), one)

	byTopic := map[string][]UniqueRange{}
	for i := range one.results {
		r := &one.results[i]
		byTopic[r.Source.Topic] = append(byTopic[r.Source.Topic], r.Unique...)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.Copy(s.listed, byTopic)
	return one.results, nil
}

func (s *Scanner) join(key string, inputs []Input) *scan {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one := s.scans[key]; one != nil {
		one.expiry.Reset(scanLifetime)
		return one
	}

	one := &scan{done: make(chan struct{}), results: make([]Result, len(inputs))}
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
		s.slots <- struct{}{}
		partitions.Go(func() {
			defer func() { <-s.slots }()
			result.Err = s.scanPartition(ctx, result, func(records int64) { one.read.Add(records) })
		})
	}
	partitions.Wait()
}

// scanPartition sets a result. It opens the source first, because the opposite direction may still be copying records
// to it.
func (s *Scanner) scanPartition(ctx context.Context, result *Result, progress func(records int64)) error {
	all, err := s.source.Open(ctx, result.Source, false)
	if err != nil {
		return fmt.Errorf("source partition %s: %w", result.Source, err)
	}
	readable, err := s.source.Open(ctx, result.Source, s.source.ReadCommitted)
	if err != nil {
		return fmt.Errorf("source partition %s: %w", result.Source, err)
	}
	other, err := s.target.Open(ctx, result.Target, s.target.ReadCommitted)
	if logscan.IsMissing(err) {
		other = logscan.Log{}
	} else if err != nil {
		return fmt.Errorf("target partition %s: %w", result.Target, err)
	}
	result.sourceID = all.TopicID
	result.sourceEnd = all.End
	result.targetID = other.TopicID

	ranges := rangeBuilder{result: result}
	search := logscan.CopySearch{
		Log:           readable,
		Other:         other,
		AddedHeaders:  result.AddedHeaders,
		ExpiredBefore: result.ExpiredBefore,
		Window:        scanWindow,
		Progress:      progress,
	}
	if err = search.Run(ctx, ranges.add); err != nil {
		return err
	}

	// An open transaction hides the records after the last stable offset, including committed ones. None of them is
	// mirrored.
	all.Start = max(all.Start, readable.End)
	search.Log = all
	search.Other = logscan.Log{}
	return search.Run(ctx, ranges.add)
}

// rangeBuilder turns the records of a partition into the ranges of a Result.
type rangeBuilder struct {
	result  *Result
	gap     int  // the index of the stranded gap that has the last range, or -1
	sawCopy bool // a record with a copy follows the last range
}

func (b *rangeBuilder) add(offset, copyOffset route.Offset) {
	result := b.result
	if copyOffset != route.NoOffset {
		if result.Copies.To == 0 || copyOffset < result.Copies.From {
			result.Copies.From = copyOffset
		}
		result.Copies.To = max(result.Copies.To, copyOffset+1)
		b.sawCopy = true
		return
	}

	gap := slices.IndexFunc(result.Stranded, func(g offsets.Gap) bool { return g.From <= offset && offset < g.To })
	startsRange := len(result.Unique) == 0 || gap != b.gap || b.sawCopy && len(result.Unique) < maxUniqueRanges
	if startsRange {
		next := UniqueRange{
			Topic:     result.Source.Topic,
			TopicID:   result.sourceID,
			Partition: result.Source.Partition,
			From:      offset,
			Code:      status.OnlyCopy,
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

// StillValid reports whether the source has no new record, and the target has deleted no copy. The offsets do not show
// what the target has compacted since the scan, so the plan warns if it compacts earlier than the source.
func (r *Result) StillValid(source, target *logscan.Snapshot) bool {
	own := source.Of(r.Source)
	if own.Err != nil || source.Recreated(r.Source.Topic, r.sourceID) || own.End != r.sourceEnd {
		return false
	}
	if r.Copies.To == 0 {
		return true
	}
	other := target.Of(r.Target)
	sameTopic := other.Err == nil && !target.Recreated(r.Target.Topic, r.targetID)
	return sameTopic && other.Start <= r.Copies.From && other.End >= r.Copies.To
}
