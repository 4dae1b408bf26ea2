package api

import (
	"context"
	"time"

	"github.com/causeway-mirror/causeway/controller/metasync"
)

type fakeSyncPlanner struct{}

func (fakeSyncPlanner) Plan(context.Context) metasync.Plan {
	return metasync.Plan{
		Configs: metasync.State{Enabled: true, LastSync: new(time.Now())}, ACLs: metasync.State{Error: "no authorizer"},
		Changes: []metasync.Change{{Kind: metasync.Configs, Action: metasync.Set, Topic: "orders", Name: "retention.ms", Status: metasync.Pending}},
	}
}
