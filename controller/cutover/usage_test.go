package cutover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/observe"
	"github.com/causeway-mirror/causeway/controller/topicstate"
	"github.com/causeway-mirror/causeway/internal/route"
)

func TestUsageHasNoTargetNameThatOnlyStoredStateClaims(t *testing.T) {
	t.Parallel()
	// forged returns a direction that may copy one topic, but whose state also has another one.
	forged := func(allowed, other string, promoted bool) *snapshot {
		state := parseSnapshot(route.Forward, "")
		for _, name := range []string{allowed, other} {
			state.mirrored[name] = observe.Topic{Target: name}
			if promoted {
				state.Promoted[name] = &topicstate.Promotion{Target: name}
			}
		}
		state.permit = func(topic, _ string) error {
			if topic != allowed {
				return route.ErrNotAllowed
			}
			return nil
		}
		return state
	}
	both := directions{own: forged("orders", "salaries", false), opposite: forged("refunds", "payouts", false), oppositeExists: true}
	parallel := directions{own: forged("users", "passwords", true)}
	reporter := &usageReporter{neighbors: func() []Neighbor { return []Neighbor{{Route: "second", Sides: parallel.sides()}} }}

	usage := reporter.combineUsage(both, ownUsageOf(both))
	require.Equal(t, map[string]string{"orders": "orders", "salaries": ""}, usage.Mirrored)
	require.Equal(t, map[string]string{"refunds": "refunds", "users": "users"}, usage.Moved)
	require.ElementsMatch(t, []string{"refunds", "payouts", "users", "passwords"}, usage.OnTarget.Topics)
}
