package check

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/worker"
)

// checkAPI reports an API that other hosts can reach, and that has no token.
func (p *checker) checkAPI(ctx context.Context) {
	s := &p.file.Server
	switch {
	case s.ValidateExposure(ctx) != nil:
		p.add(result{Error, "server.listen (--listen)", s.Listen, config.MissingToken, config.MissingTokenFix})
	case s.Auth.Disabled && !s.OnLoopback(ctx):
		p.add(result{
			Warning, "server.auth.disabled", "true", "the API serves any client that can reach " + s.Listen,
			"set server.auth.token_file instead, unless a proxy or a firewall protects the API",
		})
	}
}

// checkSpill checks that the disk has room for worker.spill.max_bytes. Without this check, a disk that is too small
// would be noticed only during a target outage.
func (p *checker) checkSpill() {
	cfg := worker.SpillConfig(p.file)
	if cfg.MaxBytes == 0 {
		return
	}
	at := result{OK, "worker.spill.dir", cfg.Dir, "", ""}
	info, err := os.Stat(cfg.Dir)
	missing := errors.Is(err, os.ErrNotExist)
	switch {
	case missing && !p.file.Coordination.OnDisk():
		at.Reason = "does not exist on this host; run the check on a worker's host to check the free space"
	case err != nil && !missing:
		at.Severity = Error
		at.Reason = err.Error()
		at.Fix = "set it to a directory that the mirror's user can read and write"
	case err == nil && !info.IsDir():
		at.Severity = Error
		at.Reason = "is not a directory"
		at.Fix = "set it to a directory"
	default:
		available, availableErr := availableBytes(cfg.Dir)
		at.Reason = fmt.Sprintf("%s are available on the spill directory's disk, and worker.spill.max_bytes is %s",
			human.Bytes(available), human.Bytes(cfg.MaxBytes))
		if availableErr != nil {
			at.Reason = "failed to read the free disk space: " + availableErr.Error()
		} else if available < float64(cfg.MaxBytes)+minFreeBytes { // checkpoints may be on the same disk
			at.Severity = Warning
			at.Fix = "free up disk space or lower worker.spill.max_bytes, so that 100 MB remain free"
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
	// Unreadable files count as 0 bytes.
	_ = fs.WalkDir(os.DirFS(dir), ".", func(_ string, entry fs.DirEntry, _ error) error {
		if entry != nil && entry.Type().IsRegular() {
			if info, infoErr := entry.Info(); infoErr == nil {
				available += float64(info.Size())
			}
		}
		return nil
	})
	return available, err
}

// minFreeBytes is the free disk space below which the CausewayDiskFull alert fires.
const minFreeBytes = 100e6

func (p *checker) checkStateDir(dir string) {
	at := result{OK, stateKey, dir, "", ""}
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, os.ErrNotExist):
		at.Reason = "does not exist yet; the mirror will start at route.start (" + p.file.Start + ")"
	case err != nil:
		at.Severity = Error
		at.Reason = err.Error()
		at.Fix = "give the mirror's user read and write permission on the directory"
	case !info.IsDir():
		at.Severity = Error
		at.Reason = "is not a directory"
		at.Fix = "set it to a directory for the checkpoints"
	default:
		at.Reason = "exists; the mirror will resume from the checkpoints in it"
		if free, freeErr := worker.FreeBytes(dir); freeErr == nil && free < minFreeBytes {
			at.Severity = Warning
			at.Reason = fmt.Sprintf("only %s are free on the state directory's disk", human.Bytes(free))
			at.Fix = "free up disk space; the mirror stops if it cannot write checkpoints"
		}
	}
	p.add(at)
}
