package check

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/worker"
)

// checkSpill checks that the disk has room for worker.spill.max_bytes. Without this check, a disk that is too small
// would be noticed only during a target outage.
func (p *checker) checkSpill() {
	cfg := p.file.Spill()
	if cfg.MaxBytes == 0 {
		return
	}
	at := result{OK, "worker.spill.dir", cfg.Dir, "", ""}
	info, err := os.Stat(cfg.Dir)
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case missing && !p.file.OnDisk():
		at.Reason = "does not exist on this host; run the check on a worker's host to check the free space"
	case err != nil && !missing:
		at.Severity, at.Reason, at.Fix = Error, err.Error(), "set it to a directory that the mirror's user can read and write"
	case err == nil && !info.IsDir():
		at.Severity, at.Reason, at.Fix = Error, "is not a directory", "set it to a directory"
	default:
		available, availableErr := availableBytes(cfg.Dir)
		at.Reason = fmt.Sprintf("%.0f MB are available on the spill directory's disk, and worker.spill.max_bytes is %.0f MB", available/1e6, float64(cfg.MaxBytes)/1e6)
		if availableErr != nil {
			at.Reason = "failed to read the free disk space: " + availableErr.Error()
		} else if available < float64(cfg.MaxBytes)+minFreeBytes { // checkpoints may be on the same disk
			at.Severity, at.Fix = Warning, "free up disk space or lower worker.spill.max_bytes, so that 100 MB remain free"
		}
	}
	p.add(at)
}

// availableBytes returns the size of a directory plus the free space of its disk. If the directory does not exist yet,
// the free space is measured at its nearest existing parent.
func availableBytes(dir string) (float64, error) {
	available, err := worker.FreeBytes(dir)
	for above := dir; errors.Is(err, os.ErrNotExist) && above != filepath.Dir(above); {
		above = filepath.Dir(above)
		available, err = worker.FreeBytes(above)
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
