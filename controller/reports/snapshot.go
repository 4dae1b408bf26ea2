package reports

import (
	"time"

	"github.com/causeway-mirror/causeway/controller/lag"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// Snapshot is the result of polling all workers once. It is immutable.
type Snapshot struct {
	at         time.Time
	ByWorker   map[string]*Report
	WithoutAPI []string // the live workers that have published no address
}

// Partition returns the status of a partition according to one worker, or nil.
func (s *Snapshot) Partition(worker string, p route.Partition) *status.Partition {
	if w := s.ByWorker[worker]; w != nil {
		return w.Partitions.Find(p)
	}
	return nil
}

func (s *Snapshot) partitionCount() (count int) {
	for _, report := range s.ByWorker {
		count += len(report.Partitions)
	}
	return count
}

// Cursor returns a faster way to call Partition for all partitions.
func (s *Snapshot) Cursor() status.Cursor {
	cursor := status.Cursor{}
	for id, report := range s.ByWorker {
		cursor.Add(id, report.Partitions)
	}
	return cursor
}

// TargetName returns a topic's name on the target according to any worker, or "". The controller may lack the mapping
// file.
func (s *Snapshot) TargetName(topic string) string {
	for id := range s.ByWorker {
		if p := s.Partition(id, route.Partition{Topic: topic}); p != nil && p.TargetTopic != "" {
			return p.TargetTopic
		}
	}
	return ""
}

// Progress converts the status of a partition according to its owner. reported may be nil. Without a recent report, the
// result has no offsets.
func (s *Snapshot) Progress(p route.Partition, owner string, reported *status.Partition, now time.Time) lag.Progress {
	out := lag.Progress{Partition: p, Acked: route.NoOffset, End: route.NoOffset, At: now}
	worker := s.ByWorker[owner]
	if worker == nil || reported == nil || now.After(worker.ValidUntil) {
		return out
	}

	mirroring := reported.Copying && !worker.Outage() && !reported.Troubled()
	out.Acked = reported.Acked
	out.TopicID = reported.SourceTopicID
	out.End = reported.SourceEnd
	out.Halted = reported.OffsetsMayBeStale()
	out.SourceUnreachable = worker.sourceOutage()
	out.CaughtUp = mirroring && reported.LagRecords == 0
	out.Oldest = secondsBefore(worker.at, reported.RecoveryPointSeconds)
	out.LaggingSince = secondsBefore(worker.at, reported.LagSeconds)
	if mirroring { // the worker has probably copied more records since its report
		out.At = worker.at
	}
	return out
}

// secondsBefore converts an age to a time. It returns the zero time if the age is 0 or unknown.
func secondsBefore(t time.Time, age float64) time.Time {
	if age <= 0 {
		return time.Time{}
	}
	return t.Add(-time.Duration(age * float64(time.Second)))
}

// Report is the latest report of one worker. After a failed poll it has expired and has no partitions, because the worker
// may have crashed.
type Report struct {
	status.Report

	at     time.Time // time of the latest response; zero if the worker has never responded
	Failed bool      // the worker did not respond to the latest poll
	// spilled has the partitions with records on the worker's disk. It is kept even while the worker does not respond, and
	// is set only by a poll.
	spilled []route.Partition
}

func newReport(from status.Report) *Report {
	r := &Report{Report: from, at: time.Now()}
	r.ReceivedAt = r.at
	r.ValidUntil = r.at.Add(maxReportAge)
	return r
}

// polledReport is newReport for the response to a poll.
func polledReport(from status.Report) *Report {
	r := newReport(from)
	for _, p := range r.Partitions {
		if p.SpilledBytes > 0 {
			r.spilled = append(r.spilled, p.Source())
		}
	}
	return r
}

// failedReport returns the report that replaces previous, which may be nil, after a failed poll.
func failedReport(id string, previous *Report, err error) *Report {
	r := &Report{Failed: true}
	r.ValidUntil = time.Now()
	if previous != nil {
		r.at = previous.at
		r.spilled = previous.spilled
		if previous.Failed {
			r.ValidUntil = previous.ValidUntil
		}
	}
	r.Conditions = []status.Condition{status.WorkerUnresponsive.OfRoute("worker " + id + ": " + err.Error())}
	return r
}

// silent reports whether the worker has stopped responding. A worker that has never responded is not silent and keeps
// getting partitions, because the likely cause is a wrong token, CA or advertised host.
func (r *Report) silent() bool { return r.Failed && !r.at.IsZero() }

// Outage reports whether the worker cannot reach a cluster, or a broker of the source.
func (r *Report) Outage() bool {
	return r.sourceOutage() || status.HasAny(r.Conditions, status.Code.CutsOffTarget)
}

func (r *Report) sourceOutage() bool {
	return status.HasAny(r.Conditions, status.Code.HindersSource)
}
