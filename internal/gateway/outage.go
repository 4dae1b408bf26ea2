package gateway

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

const (
	// outageInterval is the minimum pause between two outage reports.
	outageInterval = time.Second
	// leaveAttempts lets a gateway find the process that knows it, if --api is a load balancer.
	leaveAttempts = 10
)

// outageReporter contacts the processes of the mirror while the reports to the leader fail
// (docs/adr/050-gateways-without-the-state.md). Only follower.run uses it.
type outageReporter struct {
	follower *follower

	failures int // of consecutive reports
	next     time.Time
	logged   []string // the refusals
}

// reportFailed asks for a provisional directive, or sponsors the gateways that need one.
func (o *outageReporter) reportFailed(ctx context.Context) {
	f := o.follower
	o.failures++
	directive := f.state.Directive
	// A process that hangs must not delay the search for the next leader, or the end of a hold.
	urgent := directive != nil && (directive.Hold != nil || o.failures == 1)
	if urgent || f.deps.ReportOutage == nil || time.Now().Before(o.next) {
		return
	}

	report := o.report()
	if directive == nil {
		var tests sync.WaitGroup
		tests.Go(func() { report.ReachesSource = f.source.test(ctx, f.gateway, false).Error == "" })
		tests.Go(func() { report.ReachesTarget = f.target.test(ctx, f.gateway, false).Error == "" })
		tests.Wait()
	}
	responses := o.send(ctx, report)
	added, err := o.sponsor(ctx, responses)
	switch {
	case err != nil:
		f.log.Warn("failed to write --state, so new gateways cannot start during the outage", "error", err)
	case directive == nil:
		o.follow(responses)
	case added: // the newcomers wait for this acknowledgement
		o.send(ctx, o.report())
	}
	// Without jitter, two gateways could stay in step, and a round-robin load balancer could always separate them.
	o.next = time.Now().Add(outageInterval + rand.N(outageInterval))
}

func (o *outageReporter) report() *clientswitch.OutageReport {
	f := o.follower
	report := f.identity
	report.Restore = nil
	report.Sponsored = f.state.Sponsored
	if d := f.state.Directive; d != nil {
		report.Applied = &d.Version
		report.OnTarget = d.OnTarget
		// The seal proves the version to a process that has missed a cutover.
		sealed := *d
		sealed.Switch = nil
		if d.Hold != nil {
			sealed.Hold = &clientswitch.Hold{Phase: d.Hold.Phase}
		}
		report.Restore = &sealed
	}
	return &clientswitch.OutageReport{Report: report}
}

func (o *outageReporter) send(ctx context.Context, report *clientswitch.OutageReport) []*clientswitch.OutageResponse {
	timeout := clientswitch.PollTimeout
	if report.Report.Applied == nil && !report.Report.Stopping { // a directive can be large
		timeout = reportTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return o.follower.deps.ReportOutage(ctx, o.follower.routeName(), report)
}

// sponsor updates the sponsored gateways, and reports whether they have changed. They are stored before any report names
// them. After a restart, this gateway could otherwise confirm a hold while the leader does not know them.
func (o *outageReporter) sponsor(ctx context.Context, responses []*clientswitch.OutageResponse) (bool, error) {
	f := o.follower
	before := f.state.Sponsored
	candidates := slices.Clone(before)
	var left, next []clientswitch.Newcomer
	for _, response := range responses {
		candidates = append(candidates, response.Newcomers...)
		left = append(left, response.Left...)
	}
	for _, gateway := range candidates {
		if len(next) < clientswitch.MaxSponsored && !slices.Contains(next, gateway) && !slices.Contains(left, gateway) {
			next = append(next, gateway)
		}
	}
	if slices.Equal(next, before) {
		return false, nil
	}

	f.state.Sponsored = next
	if err := f.save(ctx); err != nil {
		f.state.Sponsored = before
		return false, err
	}
	return true, nil
}

// follow accepts the latest provisional directive, or logs why there is none.
func (o *outageReporter) follow(responses []*clientswitch.OutageResponse) {
	f := o.follower
	for _, response := range responses {
		if d := response.Directive; d != nil && d.Compare(cmp.Or(f.state.Directive, d).Version) >= 0 {
			f.state.Directive = d
			f.provisional = true
		}
	}
	if f.provisional {
		f.log.Warn("the route's state is unreachable, so the gateway uses the last known active cluster, and registers later",
			"cluster", f.state.Directive.Active.Name)
		return
	}

	for _, response := range responses {
		if response.Refusal != "" && !slices.Contains(o.logged, response.Refusal) {
			o.logged = append(o.logged, response.Refusal)
			f.log.Warn("the route's state is unreachable, so nothing is forwarded yet", "reason", response.Refusal)
		}
	}
}

// leave asks one process to end the registration after the outage, and reports whether that process has responded.
func (o *outageReporter) leave(ctx context.Context) bool {
	if o.follower.deps.ReportOutage == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	report := o.report()
	for range leaveAttempts {
		chosen := report.LeavingAt
		for _, response := range o.send(ctx, report) {
			if chosen != "" && response.Process == chosen {
				return true
			}
			report.LeavingAt = cmp.Or(report.LeavingAt, response.Process)
		}
	}
	return false
}
