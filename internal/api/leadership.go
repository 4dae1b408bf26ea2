package api

import (
	"context"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/state/backup"
)

// Admin runs admin commands on the leader. Package controller documents the methods. Errors wrap the sentinel errors of
// package route.
type Admin interface {
	TopicAdmin
	SettingsAdmin
	WorkerAdmin
	BackupAdmin
}

// Leadership determines whether a controller serves a request itself or forwards it to the leader.
type Leadership interface {
	// Admin returns false unless this process is the leader.
	Admin() (Admin, bool)
	// Leader returns the leader. Each field is empty if it is unknown.
	Leader(ctx context.Context) coordination.Leader
}

// Lead returns the Leadership of a controller.
func Lead(c *controller.Controller) Leadership { return leadership{c} }

type leadership struct{ controller *controller.Controller }

// Admin implements Leadership.
func (l leadership) Admin() (Admin, bool) {
	term, err := l.controller.Term()
	if err != nil {
		return nil, false
	}
	return termAdmin{term.Topics, term.Partitions, term.Workers, term.Rebalancer, term.Backups}, true
}

// Leader implements Leadership.
func (l leadership) Leader(ctx context.Context) coordination.Leader {
	// The error is ignored here, because Mirror.Status reports it.
	leader, _ := l.controller.Leader(ctx)
	return leader
}

// termAdmin implements Admin.
type termAdmin struct {
	*controller.TopicCommands
	*controller.PartitionCommands
	*controller.WorkerCommands
	*controller.Rebalancer
	*backup.Service
}
