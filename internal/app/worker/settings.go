package worker

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/app/process"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/ureplicator/options"
)

// settings are the worker's configuration, from the configuration file or from uReplicator's options. Options are
// converted to the structure of the file.
type settings struct {
	config.File

	id        string
	warnings  []string
	federated federation.Process // nil unless -federated_enabled is true
	reload    process.Loader     // nil if the worker is configured with uReplicator's options
}

// read parses the command line, which has either a configuration file or uReplicator's options.
func read(args []string) (settings, error) {
	if path := options.Worker().YAMLFile(args); path != "" {
		return fromFile(path)
	}
	r, err := options.Worker().Parse(args)
	if err != nil {
		return settings{}, err
	}
	return settings{File: *r.File, id: r.File.Worker.ID, warnings: r.Warnings, federated: r.Federation}, nil
}

// fromFile reads the configuration file. It reports all errors at once.
func fromFile(path string) (settings, error) {
	s := settings{File: config.Default()}
	fileErr := s.Load(path)
	validationErr := errors.Join(s.ValidateRoute(), s.ValidateWorker(), s.ValidateCoordination(),
		s.ValidateOffsets(), s.ValidateServer(), s.ValidateLog())
	s.id = s.WorkerID("worker")
	s.reload = func() (*config.File, error) {
		next, err := fromFile(path)
		return &next.File, err
	}
	return s, config.JoinFileErrors(path, fileErr, validationErr)
}
