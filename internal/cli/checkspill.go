package cli

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/app/engine"
)

// checkSpill wants room for all that may be spilled: else a full disk shows only in the outage that it was meant for.
func (p *preflight) checkSpill() {
	cfg := p.settings.Spill()
	if cfg.MaxBytes == 0 {
		return
	}
	at := point{good, "worker.spill.dir", cfg.Dir, "", ""}
	info, err := os.Stat(cfg.Dir)
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case missing && p.settings.clustered():
		at.Reason = "is not on this host; its room can be told only where a worker has it"
	case err != nil && !missing:
		at.Severity, at.Reason, at.Remedy = bad, err.Error(), "name a folder that the mirror's user may read and write"
	case err == nil && !info.IsDir():
		at.Severity, at.Reason, at.Remedy = bad, "is not a folder", "name one"
	default:
		room, roomErr := roomOf(cfg.Dir)
		at.Reason = fmt.Sprintf("its disk has room for %.0f MB, and worker.spill.max_bytes is %.0f MB", room/1e6, float64(cfg.MaxBytes)/1e6)
		if roomErr != nil {
			at.Reason = "the room on its disk can't be told: " + roomErr.Error()
		} else if room < float64(cfg.MaxBytes)+leastFree { // positions may share the disk
			at.Severity, at.Remedy = warn, "make room or lower it, so that 100 MB stay free"
		}
	}
	p.add(at)
}

// roomOf is what a folder holds and may still get, in bytes. One that is not there would be made on the disk of the nearest above it.
func roomOf(dir string) (float64, error) {
	room, err := engine.FreeBytes(dir)
	for above := dir; errors.Is(err, os.ErrNotExist) && above != filepath.Dir(above); {
		above = filepath.Dir(above)
		room, err = engine.FreeBytes(above)
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, _ error) error { // what can't be seen counts as no room
		if entry != nil && entry.Type().IsRegular() {
			if info, infoErr := entry.Info(); infoErr == nil {
				room += float64(info.Size())
			}
		}
		return nil
	})
	return room, err
}
