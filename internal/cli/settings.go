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

// runDefaults returns the default configuration of the command run.
func runDefaults() config.File {
	s := standaloneDefaults()
	s.UseKafka()
	return s
}

// validateStandalone reports every setting that is invalid in standalone mode.
func validateStandalone(s *config.File) error {
	return validate(s, errors.Join(requireTopics(s), requireLocal(s)), config.StoreFile)
}

func requireLocal(s *config.File) error {
	if backend := s.Coordination.Backend; backend != "" && backend != config.BackendLocal {
		return config.InvalidValue("coordination.backend", backend, "must be local in standalone mode; use `causeway run` for kafka, "+
			"and causeway-worker and causeway-controller for zookeeper")
	}
	return nil
}

// validateRun reports every setting that is invalid for the command run.
func validateRun(s *config.File) error {
	if !s.OnKafka() {
		return config.InvalidValue("coordination.backend", s.Coordination.Backend, "must be kafka for `causeway run`")
	}
	return validate(s, errors.Join(requireTopics(s), s.ValidateCoordination()))
}

// validateAny is like validateStandalone, but also accepts a configuration file for the workers and controllers of
// cluster mode. Such a file need not list topics, because operators can add them through the API.
func validateAny(s *config.File) error {
	if s.Clustered() {
		return validateMode(s)
	}
	return errors.Join(validateMode(s), requireTopics(s))
}

// validateMode is like validateAny, but does not require topics.
func validateMode(s *config.File) error {
	modeErr := requireLocal(s)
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
	return s.EachRoute(func(s *config.File) error {
		if len(s.Route.Topics.Include) > 0 {
			return nil
		}
		return config.InvalidValue(config.IncludeKey, "", "must list at least one topic or pattern")
	})
}
