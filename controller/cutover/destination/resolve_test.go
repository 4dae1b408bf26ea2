package destination

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

var errNoLeader = errors.New("no leader")

// directionOf parses topics in the form NAME[>TARGET]:STAGE[:RUNNING[:LATEST]]. The direction "lost" does not respond,
// and "unneeded" must not be read. A leading "-" means that the direction is not listed.
func directionOf(t *testing.T, text string) Direction {
	t.Helper()
	if text == "" || text == "unknown" {
		return Direction{}
	}
	text, unlisted := strings.CutPrefix(text, "-")
	planOf := func(kind string) cutover.PlanRef { return cutover.PlanRef{ID: kind, Kind: cutover.Kind(kind)} }

	return Direction{Listed: !unlisted, Placement: func() (placement cutover.Placement, _ error) {
		require.NotEqual(t, "unneeded", text)
		if text == "lost" {
			return placement, errNoLeader
		}
		for topic := range strings.FieldsSeq(text) {
			parts := strings.Split(topic+"::", ":")
			name, target, _ := strings.Cut(parts[0], ">")
			placement.Topics = append(placement.Topics, placed{
				Topic:       name,
				TargetTopic: cmp.Or(target, name),
				Stage:       cutover.Stage(parts[1]),
				Running:     planOf(parts[2]),
				Latest:      planOf(parts[3]),
			})
		}
		return placement, nil
	}}
}

func outcome(decision *Decision, err error) string {
	switch {
	case errors.Is(err, route.ErrInvalid):
		return "invalid"
	case errors.Is(err, ErrBothDirections):
		return "ambiguous"
	case err != nil:
		return "retry"
	case len(decision.Blockers) > 0:
		blocker := decision.Blockers[0]
		return string(blocker.Code) + strings.Join(regexp.MustCompile(` --to \w+`).FindAllString(blocker.Remedy, -1), "")
	case len(decision.Unchanged) > 0:
		return "unchanged"
	}
	words := append([]string{decision.Direction.String()}, decision.Request.Topics...)
	for _, omitted := range slices.Sorted(maps.Keys(decision.Request.Omitted)) {
		words = append(words, "!"+omitted)
	}
	return strings.Join(words, " ")
}

func TestResolve(t *testing.T) {
	t.Parallel()
	// The route mirrors from a to b. A request is KIND[>DESTINATION] PATTERN...
	// In a result, "!" marks the subjects of the warning about omitted topics.
	for _, row := range []struct{ request, forward, reverse, want string }{
		{"promote", "x:mirrored", "", "forward"},
		{"promote>b new", "x:mirrored", "", "forward new"},
		{"promote>a", "x:mirrored", "", "unchanged"},
		{"promote>a typo", "x:mirrored", "", "invalid"},
		{"promote>c", "unneeded", "", "invalid"},
		{"promote>a", " ", "", "nothing_mirrored"},

		// A running plan.
		{"promote", "x:promoted:promote", "", "forward"},
		{"promote>a", "x:mirrored:promote", "", "cutover_in_progress"},
		{"failover>b", "-x:failed_back", "x:mirrored:promote", "cutover_in_progress"},

		// After a promotion, and after its failback.
		{"promote>b", "x:promoted", "", "forward"},
		{"promote", "x:promoted", "", "destination_required --to a"},
		{"promote>a", "x:promoted", "", "not_mirrored_back"},
		{"promote>b", "-x:failed_back", "x:mirrored", "unchanged"},
		{"promote>a", "-lost", "x:mirrored", "reverse"},
		{"promote>b", "-x:failed_back", "x:promoted", "not_mirrored_back"},
		{"promote", "-x:failed_back", "x:promoted", "not_mirrored_back"},
		{"promote>b x", "-x:failed_back", "y:mirrored", "active_cluster_unknown"},
		{"promote>a", "x:mirrored", "-x:failed_back", "unchanged"},

		// Topics on both clusters.
		{"promote", "x:failed_back y:mirrored", "x:mirrored", "destination_required --to a --to b"},
		{"promote y", "x:failed_back y:mirrored", "x:mirrored", "forward y"},
		{"promote>a x y", "x:failed_back y:mirrored", "x:mirrored", "reverse x"},
		{"promote>a", "x:failed_back y:promoted", "x:mirrored", "not_mirrored_back"},

		// Renamed topics.
		{"promote>b x", "-x>ax:failed_back", "ax>x:mirrored", "unchanged"},
		{"promote>a x", "-lost", "ax>x:mirrored", "reverse ax"},
		{"promote>a ax", "x>ax:mirrored", "", "unchanged"},
		{"promote>b a.*", "x>ax:mirrored", "", "invalid"},
		{"promote>a a.*", "-lost", "aa>a:mirrored ax>x:mirrored", "reverse aa"},
		{"promote>a .*", "-lost", "aa>a:mirrored ax>x:mirrored", "reverse .*"},
		{"failback a.*", "-unneeded", "aa>a:promoted ax>x:promoted", "reverse aa"},

		// Outages.
		{"failover>a", "-unneeded", "x:mirrored", "reverse"},
		{"failover>a", "-unneeded", "x:promoted", "reverse"},
		{"failover>b", "x:mirrored", "unknown", "forward"},
		{"failover>a", "lost", "unknown", "retry"},
		{"failover>a", "x:failed_back y:mirrored", "unknown", "retry"},
		{"failover>a", "lost", "", "active_cluster_unknown"},
		{"failover>b", "-x:failed_back", "lost", "active_cluster_unknown"},
		{"failover", "-unneeded", "x:mirrored", "destination_required --to a"},
		{"failover", "lost", "x:mirrored", "destination_required --to a"},
		{"failover", "x:failed_back y:mirrored", "lost", "destination_required --to b"},
		{"failover", "lost", "unknown", "retry"},

		// A failover with topics in both directions, and its repetition.
		{"failover>a", "unneeded", "x:mirrored", "reverse !.*"},
		{"failover>a x", "unneeded", "x:mirrored", "reverse x"},
		{"failover>b", "x:failed_back y:mirrored", "unneeded", "forward !.* !x"},
		{"failover>b x y", "x:failed_back y:mirrored", "unknown", "forward x y !x"},
		{"failover>b x y z", "x:failed_back y:promoted", "", "forward x y !x !z"},
		{"failover>a", "lost", "x:promoted", "reverse !.*"},
		{"failover>a", "x:failed_back y:promoted z:mirrored", "x:promoted", "reverse !y"},
		{"failover>a x y", "x:failed_back y:promoted", "x:promoted", "reverse x !y"},
		{"failover>a x y", "x:failed_back y:failed_back", "x:mirrored", "reverse x !y"},
		{"failover>a x y", "x:failed_back y:mirrored:promote", "x:mirrored", "reverse x !y"},
		{"failover>a x y", "x>ax:failed_back y>ay:mirrored", "ax>x:mirrored", "reverse ax"},
		{"failover>a x y", "lost", "ax>x:mirrored", "reverse ax !y"},
		{"failover>a x y", "lost", "ax>x:promoted", "reverse ax !y"},
		{"failover>a x typo", "x:failed_back", "x:mirrored", "reverse x typo"}, // the direction rejects the pattern
		{"failover>b x typo", "x:mirrored", "unknown", "forward x typo"},

		// Cutovers without a destination.
		{"failback", "x:promoted", "", "forward"},
		{"failback", "-x:failed_back", "x:mirrored::failback", "forward"},
		{"failback", "x:mirrored::failback", "", "unchanged"},
		{"failback", "x:failed_back y:promoted", "x:promoted", "ambiguous"},
		{"undo x", "lost", "x:promoted", "reverse x"},
		{"undo", "x:failed_back y:mirrored", "x:mirrored::undo", "unchanged"},
		{"promote>a", "-x:failed_back y:failed_back", "x:mirrored", "reverse !y"},
		{"retire", "-x:failed_back", "lost", "forward"},
		{"retire", "lost", "x:mirrored", "retry"},
		{"retire ay", "-x>ax:failed_back y>ay:failed_back", "ax>x:mirrored ay>y:mirrored", "forward y"},
		{"retire", "-x:failed_back y:failed_back", "x:mirrored y:promoted", "ambiguous"},
		{"retire", "-unneeded", "x:retired", "reverse"},
		{"retire", "-unneeded", "x:promoted", "reverse"},
		{"retire", "-x:failed_back y:failed_back", "y:mirrored", "forward"},
	} {
		words := strings.Fields(row.request)
		kind, to, _ := strings.Cut(words[0], ">")
		decision, err := Resolve(Route{
			Name:           "r",
			Source:         "a",
			Target:         "b",
			Forward:        directionOf(t, row.forward),
			Reverse:        directionOf(t, row.reverse),
			ReverseUnknown: row.reverse == "unknown",
		}, cutover.Request{Kind: cutover.Kind(kind), To: to, Topics: words[1:]})
		require.Equal(t, row.want, outcome(&decision, err), "%+v", row)
	}
}

func TestRefusalKeepsTheOptionsOfTheRequest(t *testing.T) {
	t.Parallel()
	accepted := status.Accepted{status.RiskRecordsLost}
	decision, err := Resolve(Route{Name: "r", Source: "a", Target: "b", Reverse: directionOf(t, "x:mirrored")}, cutover.Request{
		Kind: cutover.Promote, Reverse: true, Accept: accepted, TimeoutSeconds: 30,
		Topics: []string{"x.*"},
	})
	require.NoError(t, err)
	require.Contains(t, decision.Blockers[0].Remedy,
		"`causeway promote --reverse --to a --topics 'x.*' --accept records_lost --timeout 30s --route r`")
}

func TestRefusalListsItsCommands(t *testing.T) {
	t.Parallel()
	decision, err := Resolve(Route{Name: "r", Source: "a", Target: "b", Forward: directionOf(t, "x:promoted")},
		cutover.Request{Kind: cutover.Promote, Topics: []string{"x"}})
	require.NoError(t, err)
	want := []string{"causeway failback --route r --topics 'x'", "causeway promote --to a --topics 'x' --route r"}
	require.Equal(t, want, decision.Blockers[0].Commands)
}

func TestNameOfBothClustersMeansTheTarget(t *testing.T) {
	t.Parallel()
	decision, err := Resolve(Route{Source: "a", Target: "a", Forward: directionOf(t, "x:mirrored")},
		cutover.Request{Kind: cutover.Promote, To: "a"})
	require.Equal(t, "forward", outcome(&decision, err))
}

func TestRefusedRetirementNamesTheTopicsThatNeedNoLostDirection(t *testing.T) {
	t.Parallel()
	of := Route{Name: "r", Source: "a", Target: "b", Forward: directionOf(t, "lost"), Reverse: directionOf(t, "x:retired")}
	req := cutover.Request{Kind: cutover.Retire}
	_, err := Resolve(of, req)
	require.ErrorIs(t, err, errNoLeader)
	require.ErrorContains(t, err, "`causeway cutovers retire --topics x --route r`")

	req.Topics = []string{"x"}
	decision, err := Resolve(of, req)
	require.Equal(t, "reverse x", outcome(&decision, err))
}

// Regression test: between two waves, each dry run warned that the active cluster of the other topics is unknown.
func TestDryRunOfAFailoverReadsTheOtherDirectionOnlyIfTheRouteIsHealthy(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		dryRun, healthy bool
		reverse, want   string
	}{
		{true, true, "x:mirrored", "forward"},
		{true, true, "lost", "forward !.* !x"},
		{true, false, "unneeded", "forward !.* !x"},
		{false, true, "unneeded", "forward !.* !x"},
	} {
		forward := directionOf(t, "x:failed_back y:mirrored")
		placement, err := forward.Placement()
		require.NoError(t, err)
		placement.Healthy = row.healthy
		forward.Placement = func() (cutover.Placement, error) { return placement, nil }

		both := Route{Source: "a", Target: "b", Forward: forward, Reverse: directionOf(t, row.reverse)}
		request := cutover.Request{Kind: cutover.Failover, To: "b", DryRun: row.dryRun}
		decision, err := Resolve(both, request)
		require.Equal(t, row.want, outcome(&decision, err), "%+v", row)
	}
}
