package demo

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
)

func storyWithoutKafka() *story {
	return newStory(&environment{
		clusters:     map[string]*cluster{sjc1: {name: sjc1}, dca1: {name: dca1}},
		applications: []*application{{topic: "orders"}},
	})
}

// done returns a finished plan of the direction to a target.
func done(kind cutover.Kind, target string, finished int64) cutover.Plan {
	source := map[string]string{sjc1: dca1, dca1: sjc1}[target]
	return cutover.Plan{
		ID: string(kind), Kind: kind, State: planstate.Done, Source: source, Target: target,
		Topics: []string{"orders"}, Finished: time.Unix(finished, 0),
	}
}

func TestNextStepFollowsTheCutovers(t *testing.T) {
	t.Parallel()
	failover := done(cutover.Failover, dca1, 1)
	failback := done(cutover.Failback, dca1, 2)
	oneWay := done(cutover.Promote, sjc1, 3)
	reversed := oneWay
	reversed.Reverse = true
	timedOut := failover
	timedOut.State = planstate.TimedOut
	timedOut.Remaining = timedOut.Topics

	for name, row := range map[string]struct {
		plans   []cutover.Plan
		stopped bool
		want    Step
	}{
		"start":                   {want: StepStop},
		"outage":                  {stopped: true, want: StepFailover},
		"failover timed out":      {plans: []cutover.Plan{timedOut}, stopped: true, want: StepFailover},
		"failed over":             {plans: []cutover.Plan{failover}, stopped: true, want: StepStart},
		"source returned":         {plans: []cutover.Plan{failover}, want: StepFailback},
		"undone":                  {plans: []cutover.Plan{failover, done(cutover.Undo, dca1, 2)}, want: StepStop},
		"failed back":             {plans: []cutover.Plan{failover, failback}, want: StepReturn},
		"promote without reverse": {plans: []cutover.Plan{failover, failback, oneWay}, want: StepFailback},
		"listed in another order": {plans: []cutover.Plan{reversed, failover, failback}, want: StepStop},
	} {
		s := storyWithoutKafka()
		s.clusters[sjc1].stopped = row.stopped
		s.observe(row.plans)
		require.Equal(t, row.want, s.nextStep(), name)
	}
}
