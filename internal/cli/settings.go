package cli

import (
	"errors"

	"github.com/causeway-mirror/causeway/internal/config"
)

// standaloneDefaults returns the default configuration of standalone mode. Workers and controllers use config.Default.
func standaloneDefaults() config.File {
	s := config.Default()
	s.Offsets.Store, s.Server.Listen = config.StoreFile, "127.0.0.1:8080"
	return s
}

// validateStandalone reports every setting that is invalid in standalone mode.
func validateStandalone(s *config.File) error { return validate(s, requireTopics(s), config.StoreFile) }

// validateAny is like validateStandalone, but also accepts a configuration file for the workers and controllers of
// cluster mode.
func validateAny(s *config.File) error {
	modeErr := requireTopics(s)
	if s.Clustered() {
		modeErr = s.ValidateCoordination()
	}
	return validate(s, modeErr, config.StoreFile, config.StoreZooKeeper)
}

func validate(s *config.File, modeErr error, stores ...string) error {
	return errors.Join(s.ValidateRoute(), s.ValidateMapping(), modeErr, s.ValidateWorker(), s.ValidateController(),
		s.ValidateOffsets(stores...), s.ValidateLog(), s.ValidateServer())
}

func requireTopics(s *config.File) error {
	if len(s.Route.Topics.Include) > 0 {
		return nil
	}
	return config.InvalidValue(config.IncludeKey, "", "must list at least one topic or pattern")
}
