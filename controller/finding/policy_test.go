package finding

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/status"
)

func ofOrders(reason Reason, detail string) Fact {
	return Fact{Reason: reason, Scope: status.ScopeTopic, Subject: "orders", Detail: detail, Topics: []string{"orders"}}
}

func TestEffectOfAFactInAPlan(t *testing.T) {
	t.Parallel()
	ignore, err := status.ParseIgnore(string(status.KeysNotCompared.Entry().Type))
	require.NoError(t, err)
	ignored := []status.Ignore{ignore}
	promote := Policy{Procedure: status.InPromote}
	accepting := func(in status.Procedure, code status.Code, stages ...status.Case) Policy {
		return Policy{Procedure: in, Accepted: status.RisksOf(code), Stages: stages}
	}
	keys := ofOrders(Of(status.KeysNotCompared), "")
	offline := ofOrders(Of(status.TargetPartitionOffline), "")
	unlisted := ofOrders(Of(status.OnlyCopy).In(status.CaseUnlisted), "")
	accepted := ruling{effect: Warns, acceptable: true, accepted: true}

	for name, test := range map[string]struct {
		policy Policy
		fact   Fact
		want   ruling
	}{
		"blocker":               {promote, keys, ruling{effect: Waits, acceptable: true}},
		"accepted":              {accepting(status.InPromote, keys.Code), keys, accepted},
		"another risk accepted": {accepting(status.InPromote, status.KnownGaps), keys, ruling{effect: Waits, acceptable: true}},
		"not acceptable":        {accepting(status.InRebuild, unlisted.Code), unlisted, ruling{effect: Fails}},
		"ignored":               {Policy{Procedure: status.InPromote, Ignored: ignored}, keys, ruling{effect: Warns}},
		"ignored in a failback": {Policy{Procedure: status.InFailback, Ignored: ignored}, keys, ruling{effect: Delays, acceptable: true}},
		"before the commit":     {accepting(status.InFailover, offline.Code), offline, accepted},
		"after the commit":      {accepting(status.InFailover, offline.Code, status.StageCommitted), offline, ruling{effect: Delays}},
		"delay without a topic": {promote, Fact{Reason: offline.Reason}, ruling{effect: Waits}},
		"resolved":              {promote, Fact{Code: status.KnownGaps, Resolved: true}, ruling{effect: Warns}},
		"no policy":             {Policy{}, keys, ruling{effect: Refuses}},
	} {
		require.Equal(t, test.want, test.policy.rule(&test.fact), name)
	}
}

func TestRepeatedFactsAreListedOnce(t *testing.T) {
	t.Parallel()
	gap := ofOrders(Of(status.KnownGaps), "offset 1")
	otherGap := ofOrders(gap.Reason, "offset 7")
	delayed := ofOrders(gap.In(status.CaseTopicDelayed), gap.Detail)
	reportedGap := Fact{Code: status.KnownGaps, OfStatus: true, Subject: "orders-0"}
	shifted := ofOrders(Of(status.OffsetsDiffer), "")
	reportedShift := Fact{Code: status.OffsetsDiffer, OfStatus: true}
	group := func(name string, ofStatus bool) Fact {
		return Fact{Code: status.GroupSkipsRecords, OfStatus: ofStatus, Scope: status.ScopeGroup, Subject: name}
	}
	config := func(topic string, ofStatus bool) Fact {
		return Fact{Code: status.ConfigDiffers, OfStatus: ofStatus, Scope: status.ScopeTopic, Subject: topic}
	}

	for name, test := range map[string]struct{ facts, want Set }{
		"configs":         {Set{config("a", false), config("a", true), config("b", true)}, Set{config("a", false), config("b", true)}},
		"equal":           {Set{gap, gap}, Set{gap}},
		"other detail":    {Set{gap, otherGap}, Set{gap, otherGap}},
		"stronger effect": {Set{delayed, gap}, Set{gap}},
		"status":          {Set{reportedGap, gap}, Set{gap}},
		"stronger status": {Set{shifted, reportedShift}, Set{shifted, reportedShift}},
		"groups":          {Set{group("a", false), group("a", true), group("b", true)}, Set{group("a", false), group("b", true)}},
	} {
		require.Equal(t, test.want, test.facts.Distinct(Policy{Procedure: status.InPromote}, nil), name)
	}
}
