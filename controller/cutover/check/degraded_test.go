package check

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/groupsync"
	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/kafka/wire"
	"github.com/causeway-mirror/causeway/internal/status"
)

func TestRefusedFailoverAdvisesAPromoteOnlyIfOneCouldFinish(t *testing.T) {
	t.Parallel()
	limit := func(c status.Condition) func(*observe.Observation) {
		return func(o *observe.Observation) { o.Status.Limits = []status.Condition{c} }
	}
	unread := func(err error) func(*observe.Observation) {
		return func(o *observe.Observation) { o.Source.Offsets[orders()] = wire.LogOffsets{Err: err} }
	}
	withoutCoordinator := func(o *observe.Observation) {
		o.Groups = &groupsync.Status{Groups: []groupsync.Group{{
			Group:         "billing",
			SourceFailure: groupsync.Result{State: groupsync.Failed, Reason: "COORDINATOR_NOT_AVAILABLE"},
			Partitions:    []groupsync.Partition{{Topic: "orders"}},
		}}}
	}
	slowRound := func(o *observe.Observation) {
		withoutCoordinator(o)
		o.Groups.WithoutSource = true
	}

	const (
		planned = "causeway promote --reverse --to b --topics 'orders|bills'"
		forced  = "causeway failover --to b --topics 'orders|bills' --accept not_checked,source_reachable"
	)
	for name, test := range map[string]struct {
		change func(*observe.Observation)
		want   string
	}{
		"no fault":                   {func(*observe.Observation) {}, planned},
		"below min ISR":              {limit(status.SourceBelowMinISR.OfRoute("").For("orders")), forced},
		"another topic is below":     {limit(status.SourceBelowMinISR.OfRoute("").For("audit")), planned},
		"the target is below":        {limit(status.TargetBelowMinISR.OfRoute("").For("orders")), planned},
		"min ISR is unknown":         {limit(status.MinISRUnknown.OfRoute("").For("orders")), planned},
		"fetch requests fail":        {limit(status.SourceFailing.OfPartition(orders(), "")), forced},
		"no leader":                  {unread(kerr.LeaderNotAvailable), forced},
		"a leader does not respond":  {unread(context.DeadlineExceeded), forced},
		"a coordinator is not there": {withoutCoordinator, forced},
		"group sync was too slow":    {slowRound, planned},
	} {
		observed := drained()
		test.change(observed)
		in := finding.Context{Policy: failover(), Source: "a", Target: "b"}
		in.Command = cmdline.Cutover{Kind: "failover", To: "b", Patterns: []string{"orders|bills"}, Accept: []string{"not_checked"}}

		blocker := SourceLost(observed, failover(), false).List(in, finding.Refuses, finding.Fails)[0]
		require.Equal(t, status.SourceReachable, blocker.Code, name)
		require.Equal(t, []string{test.want}, blocker.Commands, name)
		require.Equal(t, test.want == forced, blocker.Message != "", "%s: the blocker names the fault", name)
	}
}

func TestSourceThatRejectsTheMirrorIsNotLost(t *testing.T) {
	t.Parallel()
	const probed = "an earlier probe was rejected"
	for name, test := range map[string]struct {
		read      error
		rejection string
		alive     bool
	}{
		"rejected login":                   {kerr.SaslAuthenticationFailed, "", true},
		"denied request":                   {kerr.ClusterAuthorizationFailed, "", true},
		"only the probes have a rejection": {context.DeadlineExceeded, probed, true},
		"no response":                      {context.DeadlineExceeded, "", false},
		"the failover is running":          {observe.ErrNotRead, probed, false},
	} {
		observed := drained().WithoutSource()
		observed.Source.Err = test.read
		observed.Status.SourceRejection = test.rejection

		require.Equal(t, test.alive, SourceLost(observed, failover(), false).Has(status.SourceReachable), name)
		require.Equal(t, test.alive, Reachable(observed).Has(status.SourceAuthenticationFailed), name)
		require.Equal(t, !test.alive, Reachable(observed).Has(status.SourceUnreachable), name)
	}
}

func TestTopicBelowMinISRIsDelayedWithoutItsConsequences(t *testing.T) {
	t.Parallel()
	observed := drained()
	observed.Status.Limits = []status.Condition{status.SourceBelowMinISR.OfRoute("").For("orders")}
	observed.Source.Offsets[orders()] = wire.LogOffsets{Err: kerr.OffsetNotAvailable}

	found := Drained(observed)
	require.Len(t, found, 1)
	require.Equal(t, status.SourceBelowMinISR, found[0].Code)
	require.Equal(t, map[string]bool{"orders": true}, found.Delayed(promote()))
}
