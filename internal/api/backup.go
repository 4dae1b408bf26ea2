package api

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/internal/state/convert"
)

func backupOperations() []operation {
	return []operation{
		{
			pattern: "GET /api/v1/backup",
			scope:   scopeAdmin,
			access:  accessRead,
			pool:    poolInspections,
			handler: respondsJSON(http.StatusOK, noInput, newBackups, backups.export),
		},
		{
			pattern: "POST /api/v1/restore",
			scope:   scopeAdmin,
			access:  accessOperator,
			maxBody: maxLargeBodyBytes,
			timeout: RestoreTimeout,
			handler: respondsJSON(http.StatusAccepted, parseBackup, newBackups, backups.restore),
		},
	}
}

// RestoreTimeout limits the restore of one route, which writes to the state for each topic.
const RestoreTimeout = 10 * time.Minute

// BackupAdmin is the part of Admin that exports and restores the state of a route.
type BackupAdmin interface {
	Backup(ctx context.Context) (state.Snapshot, error)
	Restore(ctx context.Context, saved state.Snapshot) (backup.Restored, error)
}

// backups serves the backup and the restore of a route.
type backups struct{ admin BackupAdmin }

func newBackups(ex *exchange) backups { return backups{admin: ex.admin} }

func (h backups) export(ctx context.Context, _ none) (state.Snapshot, error) {
	return h.admin.Backup(ctx)
}

func parseBackup(p *parser) state.Snapshot {
	body := jsonBody[json.RawMessage](p)
	if p.failed() {
		return state.Snapshot{}
	}
	saved, err := convert.Backup(p.request.Context(), body)
	if format.IsNewer(err) {
		p.failf("cannot restore the backup: %v", err)
	} else if err != nil {
		p.failf("the body is not a backup: %v", err)
	}
	return saved
}

func (h backups) restore(ctx context.Context, saved state.Snapshot) (backup.Restored, error) {
	return h.admin.Restore(ctx, saved)
}
