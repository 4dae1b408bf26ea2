package gateways

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
)

func TestProvisionalDirectiveNeedsEvidence(t *testing.T) {
	t.Parallel()
	type reports = []clientswitch.OutageReport
	from := func(id, instance string, revision int64, leavingAt string, sponsored ...clientswitch.Newcomer) clientswitch.OutageReport {
		applied := &clientswitch.Version{Revision: revision}
		report := clientswitch.Report{ID: id, Instance: instance, Applied: applied, Sponsored: sponsored}
		return clientswitch.OutageReport{Report: report, LeavingAt: leavingAt}
	}
	newcomer := clientswitch.Newcomer{ID: "new", Instance: clientswitch.SecretHash("new1")}
	sponsors := from("g", "g1", 0, "", newcomer)
	leaves := from("g", "g1", 0, "here")
	restarts := clientswitch.OutageReport{Report: clientswitch.Report{ID: "g", Instance: "g2"}}
	later := func(key sealKey) clientswitch.OutageReport {
		report := from("g", "g1", 1, "")
		d := &clientswitch.Directive{Version: *report.Report.Applied, Route: "r"}
		d.Seal = key.seal(d, switchDigest(&clientswitch.Switch{}))
		report.Report.Restore = d
		return report
	}

	for name, tc := range map[string]struct {
		before                               reports
		hold                                 *clientswitch.Hold
		reachesStandby, reachesState, admits bool
	}{
		"silent gateway":               {},
		"no acknowledgement":           {before: reports{from("g", "g1", 0, "")}},
		"sponsor":                      {before: reports{sponsors}, reachesStandby: true, admits: true},
		"sponsor with a later version": {before: reports{from("g", "g1", 1, "", newcomer)}},
		"later version with a seal":    {before: reports{later(sealKey{}), sponsors}},
		"forged seal":                  {before: reports{later(newSealKey("guess")), sponsors}, admits: true},
		"later version without seal":   {before: reports{from("g", "g1", 1, ""), sponsors}, admits: true},
		"successor has left ahead":     {before: reports{leaves, restarts, from("g", "g2", 1, "here")}},
		"impostor sponsors":            {before: reports{restarts, from("g", "g2", 0, "", newcomer)}},
		"impostor leaves":              {before: reports{restarts, from("g", "g2", 0, "here")}},
		"hold":                         {before: reports{sponsors}, hold: &clientswitch.Hold{}},
		"the leader decides":           {before: reports{sponsors}, reachesState: true},
		"left":                         {before: reports{leaves}, admits: true},
		"left, and the standby is up":  {before: reports{leaves}, reachesStandby: true},
		"left at another process":      {before: reports{from("g", "g1", 0, "elsewhere")}},
		"left with a later version":    {before: reports{from("g", "g1", 1, "here")}},
		"silent successor":             {before: reports{leaves, restarts}},
		"successor sponsors":           {before: reports{leaves, restarts, from("g", "g2", 0, "", newcomer)}, admits: true},
		"successor has left":           {before: reports{leaves, restarts, from("g", "g2", 0, "here")}, admits: true},
	} {
		v := &View{now: time.Now(), since: time.Now()}
		v.Instances = map[string]Registration{clientswitch.SecretHash("g1"): {ID: "g"}}
		v.Hold = tc.hold
		o := newOutage("r", "here")
		asks := clientswitch.OutageReport{Report: clientswitch.Report{ID: "new", Instance: "new1"}, ReachesTarget: tc.reachesStandby}

		var response *clientswitch.OutageResponse
		for _, report := range append(tc.before, asks) {
			c, err := newContact("", &report.Report)
			require.NoError(t, err)
			response = o.respond(v, c, &report, !tc.reachesState)
		}
		require.Equal(t, tc.admits, response.Directive != nil, name)
	}
}
