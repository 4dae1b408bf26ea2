package api

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
)

type fakeSyncPlanner struct{ err error }

func (f fakeSyncPlanner) ApplyHeld(context.Context, metasync.ApplyRequest) (metasync.HeldTopics, error) {
	change := metasync.Change{Kind: metasync.Configs, Action: metasync.Set, Topic: "orders", Name: "retention.ms", Status: metasync.Applied}
	topic := metasync.HeldTopic{Topic: "orders", Changes: []metasync.Change{change}, Effects: []string{}}
	return metasync.HeldTopics{Topics: []metasync.HeldTopic{topic}, Unknown: []string{}}, f.err
}

func (fakeSyncPlanner) Plan(context.Context) metasync.Plan {
	return metasync.Plan{
		Configs: metasync.State{Enabled: true, LastSync: new(time.Now())}, ACLs: metasync.State{Error: "no authorizer"},
		Changes: []metasync.Change{{Kind: metasync.Configs, Action: metasync.Set, Topic: "orders", Name: "retention.ms", Status: metasync.Pending}},
	}
}
