package cli

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/config"
)

// validateRun reports every setting that is invalid for the command run.
func validateRun(s *config.File) error {
	if s.OnZooKeeper() {
		return config.InvalidValue("coordination.backend", s.Coordination.Backend, "must be kafka or local for `causeway run`; "+
			"with coordination.zookeeper, run causeway-worker and causeway-controller")
	}
	return errors.Join(validateSettings(s), requireTopics(s))
}

// validateSettings reports every setting that is invalid for any program.
func validateSettings(s *config.File) error {
	validateBackend := s.ValidateCoordination
	if s.OnDisk() {
		validateBackend = s.ValidateBackend
	}
	return errors.Join(s.ValidateRoute(), s.ValidateMapping(), validateBackend(), s.ValidateWorker(), s.ValidateController(),
		s.ValidateOffsets(), s.ValidateLog(), s.ValidateServer())
}

func requireTopics(s *config.File) error {
	return s.EachRoute(func(s *config.File) error {
		if len(s.Route.Topics.Include) > 0 {
			return nil
		}
		return config.InvalidValue(config.IncludeKey, "", "must list at least one topic or pattern")
	})
}
