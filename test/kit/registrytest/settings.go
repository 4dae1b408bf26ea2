package registrytest

import (
	"maps"
	"slices"
	"strings"
)

const (
	modeReadWrite = "READWRITE"
	modeReadOnly  = "READONLY"
	modeImport    = "IMPORT"

	defaultLevel = "BACKWARD"
	levelNone    = "NONE"

	// Requests and responses use different names for the compatibility level.
	requestLevelField  = "compatibility"
	responseLevelField = "compatibilityLevel"
)

var (
	validModes  = []string{modeReadWrite, modeReadOnly, modeImport}
	validLevels = []string{
		levelNone, defaultLevel, "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE",
	}
)

// config is the JSON object of /config.
type config map[string]any

// settings holds the modes and configs of subjects and contexts.
// The global mode and config belong to the default context. Other contexts do not inherit them.
type settings struct {
	modes   map[subjectName]string
	configs map[subjectName]config
}

func (s *settings) effectiveMode(scope subjectName) string {
	if mode, ok := s.modes[scope]; ok {
		return mode
	}
	if mode, ok := s.modes[scope.wholeContext()]; ok {
		return mode
	}
	return modeReadWrite
}

func (s *settings) requireWritable(scope subjectName) error {
	if s.effectiveMode(scope) == modeReadOnly {
		return reject(codeNotPermitted, "subject %q is in the mode READONLY", scope)
	}
	return nil
}

// effectiveConfig returns a copy of the config that applies to a scope. The copy always has a level.
func (s *settings) effectiveConfig(scope subjectName) config {
	stored, ok := s.configs[scope]
	if !ok {
		stored = s.configs[scope.wholeContext()]
	}
	result := config{responseLevelField: defaultLevel}
	maps.Copy(result, stored)
	return result
}

func (s *settings) effectiveLevel(scope subjectName) string {
	level, _ := s.effectiveConfig(scope)[responseLevelField].(string)
	return level
}

// mergeConfig changes the given fields. A nil value removes a field.
func (s *settings) mergeConfig(scope subjectName, fields config) {
	if s.configs[scope] == nil {
		s.configs[scope] = config{}
	}
	for name, value := range fields {
		if value == nil {
			delete(s.configs[scope], name)
		} else {
			s.configs[scope][name] = value
		}
	}
}

// updateConfig applies the body of PUT /config, and returns the response.
func (s *settings) updateConfig(update ConfigUpdate, scope subjectName, body config) (config, error) {
	level, hasLevel := body[requestLevelField].(string)
	level = strings.ToUpper(level)
	needsValidLevel := hasLevel || update == ConfigLevelOnly
	if needsValidLevel && !slices.Contains(validLevels, level) {
		return nil, reject(codeInvalidCompatibility, "invalid compatibility level %q", level)
	}

	switch update {
	case ConfigReplace:
		if !hasLevel {
			return config{requestLevelField: s.effectiveLevel(scope)}, nil
		}
		delete(s.configs, scope)
	case ConfigLevelOnly:
		body = config{requestLevelField: level}
	case ConfigMerge:
	}

	fields := maps.Clone(body)
	delete(fields, requestLevelField)
	delete(fields, responseLevelField)
	if hasLevel {
		fields[responseLevelField] = level
	}
	s.mergeConfig(scope, fields)
	return body, nil
}
