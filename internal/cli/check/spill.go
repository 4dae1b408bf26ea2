package check

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/app/engine"
)

// checkSpill checks that the disk can hold worker.spill.max_bytes. Otherwise a full disk would show only during an outage.
func (p *checker) checkSpill() {
	cfg := p.file.Spill()
	if cfg.MaxBytes == 0 {
		return
	}
	at := result{OK, "worker.spill.dir", cfg.Dir, "", ""}
	info, err := os.Stat(cfg.Dir)
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case missing && p.file.Clustered():
		at.Reason = "is not on this host; its room can be told only where a worker has it"
	case err != nil && !missing:
		at.Severity, at.Reason, at.Remedy = Error, err.Error(), "name a folder that the mirror's user may read and write"
	case err == nil && !info.IsDir():
		at.Severity, at.Reason, at.Remedy = Error, "is not a folder", "name one"
	default:
		available, availableErr := availableBytes(cfg.Dir)
		at.Reason = fmt.Sprintf("its disk has room for %.0f MB, and worker.spill.max_bytes is %.0f MB", available/1e6, float64(cfg.MaxBytes)/1e6)
		if availableErr != nil {
			at.Reason = "the room on its disk can't be told: " + availableErr.Error()
		} else if available < float64(cfg.MaxBytes)+minFreeBytes { // positions may share the disk
			at.Severity, at.Remedy = Warning, "make room or lower it, so that 100 MB stay free"
		}
	}
	p.add(at)
}

// availableBytes returns the size of a directory plus the free space of its disk. For a missing directory it uses the nearest parent.
func availableBytes(dir string) (float64, error) {
	available, err := engine.FreeBytes(dir)
	for above := dir; errors.Is(err, os.ErrNotExist) && above != filepath.Dir(above); {
		above = filepath.Dir(above)
		available, err = engine.FreeBytes(above)
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, _ error) error { // unreadable files count as 0 bytes
		if entry != nil && entry.Type().IsRegular() {
			if info, infoErr := entry.Info(); infoErr == nil {
				available += float64(info.Size())
			}
		}
		return nil
	})
	return available, err
}
