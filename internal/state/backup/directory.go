package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/state"
)

// Config configures where the periodic backups are written.
type Config struct {
	Dir  string // empty disables backups
	Name string // part of the file names
	// Interval is the minimum time between two backups. A backup is written only if the state has changed.
	Interval time.Duration
}

// Directory writes the periodic backups of one term. It is not safe for concurrent use.
type Directory struct {
	cfg     Config
	service *Service
	last    []byte // the latest backup, without its time
}

// NewDirectory returns a writer for cfg.Dir. It does no I/O.
func NewDirectory(cfg Config, service *Service) *Directory {
	return &Directory{cfg: cfg, service: service}
}

// Write writes a backup if the state has changed since the last call. It skips a route without topics and checkpoints.
func (d *Directory) Write(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	exported, err := d.service.export(ctx)
	if err != nil {
		return err
	}
	saved := *exported.snapshot
	if len(saved.Topics)+len(exported.current.Unreadable)+len(checkpointsOf(saved.Store)) == 0 {
		return nil
	}

	untimed := saved
	untimed.Time = time.Time{} // a different timestamp does not count as a change
	content, err := json.Marshal(untimed)
	if err != nil || bytes.Equal(content, d.last) {
		return err
	}

	// Only a changed state is checked, because the check reads all checkpoints from ZooKeeper.
	if err = exported.checkComplete(ctx); err != nil {
		return fmt.Errorf("backup skipped and previous backup kept: %w", err)
	}
	if err = d.replaceFiles(ctx, saved); err != nil {
		return fmt.Errorf("write a backup: %w", err)
	}
	d.last = content
	return nil
}

// replaceFiles replaces the files of the previous backup. It keeps copies of them if the new backup lacks something.
func (d *Directory) replaceFiles(ctx context.Context, saved state.Snapshot) error {
	dir := d.cfg.Dir
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	own := filepath.Join(dir, d.fileName("causeway-backup")+".json")
	replacement, err := CompareWithFile(ctx, own, []state.Snapshot{saved})
	if err != nil {
		return err
	}

	files := d.contents(saved)
	for name := range files { // all copies come first, because only one of the files is compared
		if _, err := replacement.Keep(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	for name, body := range files {
		if err := writeJSON(filepath.Join(dir, name), body); err != nil {
			return err
		}
	}
	return nil
}

// fileName returns the name of a backup file, without an extension.
func (d *Directory) fileName(kind string) string {
	if d.cfg.Name == "" {
		return kind
	}
	return kind + "-" + d.cfg.Name
}

// contents returns the contents of a backup by file name: Causeway's own file, and the two files that uReplicator's
// tools read.
func (d *Directory) contents(saved state.Snapshot) map[string]any {
	type ideal struct {
		Topic string                  `json:"topic"`
		Meta  coordination.Assignment `json:"idealStateMeta"`
	}
	type view struct {
		Topic    string                  `json:"topic"`
		Ideal    coordination.Assignment `json:"idealState"`
		External coordination.Assignment `json:"externalView"`
	}

	current := d.service.deps.Cluster.State()
	ideals := []ideal{}
	views := []view{}
	for _, name := range current.TopicNames() {
		ideals = append(ideals, ideal{Topic: name, Meta: current.Topics[name].Assigned})
		views = append(views, view{Topic: name, Ideal: current.Topics[name].Assigned, External: current.Views[name]})
	}
	return map[string]any{
		d.fileName("causeway-backup") + ".json": saved,
		d.fileName("idealState-backup"):         ideals,
		d.fileName("partitionAssgn-backup"):     views,
	}
}

// writeJSON atomically replaces the file at path.
func writeJSON(path string, body any) error {
	text, err := json.MarshalIndent(body, "", "  ")
	if err != nil {
		return err
	}
	return program.ReplaceFile(path, append(text, '\n'))
}
