package worker

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/legacyflags"
	"github.com/causeway-mirror/causeway/internal/graphite"
)

// settings are everything that the worker was told, by the native file or by the old options, in the form of the file.
type settings struct {
	config.File

	id       string
	mute     bool            // no HTTP is served
	hostname string          // under which others reach this process; empty: the machine's
	rateable bool            // PUT /ratelimiter may change route.limits.records_per_second
	graphite graphite.Config // without an address nothing is reported
	warnings []string
	reload   process.Loader // nil with uReplicator's options
}

// read understands a command line: the native file, or the old options.
func read(args []string) (settings, error) {
	if path := legacyflags.ConfigFile(args); path != "" {
		return fromNative(path)
	}
	return fromOptions(args)
}

// fromNative reads the native file; all faults at once.
func fromNative(path string) (settings, error) {
	s := settings{File: config.Default()}
	fileErr := s.Load(path)
	judged := errors.Join(s.ValidateRoute(), s.ValidateWorker(), s.ValidateCoordination(),
		s.ValidateOffsets(config.StoreZooKeeper, config.StoreFile), s.ValidateServer(), s.ValidateLog())
	s.id, s.rateable = s.WorkerID("worker"), true
	s.reload = func() (*config.File, error) {
		next, err := fromNative(path)
		return &next.File, err
	}
	return s, config.Judged(path, fileErr, judged)
}
