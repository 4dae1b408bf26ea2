package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Setting names a key in a message.
type Setting struct {
	Key  string // the full path, such as route.topics.include[2]
	Flag string // the flag that overrides the key, without the dashes; empty if the user cannot use one
}

// SettingOf returns a key or a list item with the flag that its struct tag declares.
func SettingOf(key string) Setting {
	name := listItem.ReplaceAllString(key, "")
	for _, declared := range declaredKeys() {
		if declared.Name == name {
			flag, _, _ := declared.Flag()
			return Setting{Key: key, Flag: flag}
		}
	}
	return Setting{Key: key}
}

// String returns the key and its flag, as in "worker.memory (--memory)".
func (s Setting) String() string {
	if s.Flag == "" {
		return s.Key
	}
	return s.Key + " (--" + s.Flag + ")"
}

// ValueError reports an invalid configuration value.
type ValueError struct {
	Setting Setting
	Value   string // empty if the value is missing
	Reason  string

	related Setting // if it is set, Reason is a format in which %s stands for this setting
}

// Error returns the key, the value and the reason as one line.
func (e *ValueError) Error() string {
	reason := e.Reason
	if e.related != (Setting{}) {
		reason = fmt.Sprintf(reason, e.related)
	}
	return fmt.Sprintf("%s %q: %s", e.Setting, e.Value, reason)
}

// InvalidValue returns a *ValueError. If key is a configuration key that has a flag, the error names the flag too.
func InvalidValue(key, value, reason string) error {
	return &ValueError{Setting: SettingOf(key), Value: value, Reason: reason}
}

// sectionError is an error from the package that defines a section. That package does not know where the section is in
// the file, so its message starts with a relative key.
type sectionError struct {
	section   Setting
	separator string
	err       error
}

func (e *sectionError) Error() string { return e.section.String() + e.separator + e.err.Error() }
func (e *sectionError) Unwrap() error { return e.err }

// inSection adds the key of a section to each error that is joined in err.
func inSection(key string, err error) error {
	return mapErrors(err, func(err error) error {
		return &sectionError{section: Setting{Key: key}, separator: ".", err: err}
	})
}

// inCluster is like inSection for a cluster, whose errors may start with a Java property instead of a key.
func inCluster(section Setting, err error) error {
	return mapErrors(err, func(err error) error {
		return &sectionError{section: section, separator: ": ", err: err}
	})
}

// prefixedError adds context, such as a file name, to an error. Unlike fmt.Errorf, it formats the message only on
// demand, so relocate can replace the inner error.
type prefixedError struct {
	prefix string
	err    error
}

func (e *prefixedError) Error() string { return e.prefix + e.err.Error() }
func (e *prefixedError) Unwrap() error { return e.err }

// PrefixEach adds a prefix to each error that is joined in err.
func PrefixEach(err error, prefix string) error {
	return mapErrors(err, func(err error) error { return &prefixedError{prefix: prefix, err: err} })
}

// WithoutFlags returns err for a program or a command that has no flags for the keys.
func WithoutFlags(err error) error {
	return relocate(err, func(key string) string { return key })
}

// inRoute returns the errors of a route that is not defined by the section `route`. path is the start of the route's
// keys, such as "routes[a-b].". It is empty for a run-time route.
func inRoute(path string, err error) error {
	return relocate(err, func(key string) string { return path + strings.TrimPrefix(key, "route.") })
}

// relocate returns a copy of err in which each key is replaced with the result of move, and has no flag.
func relocate(err error, move func(key string) string) error {
	return mapErrors(err, func(err error) error {
		switch typed := err.(type) { //nolint:errorlint // any other wrapper has already formatted its message
		case *ValueError:
			moved := *typed
			moved.Setting = Setting{Key: move(typed.Setting.Key)}
			moved.related.Flag = ""
			return &moved
		case *sectionError:
			moved := *typed
			moved.section = Setting{Key: move(typed.section.Key)}
			return &moved
		case *prefixedError:
			return PrefixEach(relocate(typed.err, move), typed.prefix)
		default:
			return err
		}
	})
}

// JoinFileErrors combines the parse errors and the validation errors of a configuration file into one error. It is for
// programs without command-line flags, so the messages name no flags. It also removes the "missing value"
// errors that a parse error may have caused.
func JoinFileErrors(path string, fileErr, validationErr error) error {
	return errors.Join(fileErr, PrefixEach(WithoutFlags(DropFollowUpErrors(validationErr, fileErr)), path+": "))
}

// DropFollowUpErrors removes misleading "missing value" errors from the joined error err. A value can appear to be
// missing only because the file has a parse error. fileErr holds the parse errors.
//
// If the value of one key could not be parsed, only the "missing value" error for that key is removed. Any other parse
// error, such as a misspelled key, could hide any value. In that case, all "missing value" errors are removed.
func DropFollowUpErrors(err, fileErr error) error {
	var unread []string
	anything := false
	_ = mapErrors(fileErr, func(e error) error {
		keyErr, ok := errors.AsType[*yamlconf.DecodeError](e)
		if !ok || keyErr.Unknown || keyErr.Key == "" {
			anything = true
		} else {
			unread = append(unread, listItem.ReplaceAllString(keyErr.Key, ""))
		}
		return nil
	})
	return mapErrors(err, func(e error) error {
		key, missing := missingKey(e)
		containsKey := func(section string) bool { return key == section || strings.HasPrefix(key, section+".") }
		if missing && (anything || slices.ContainsFunc(unread, containsKey)) {
			return nil
		}
		return e
	})
}

// listItem matches the end of a key from its first list index, such as "[2].name".
var listItem = regexp.MustCompile(`\[\d+\].*$`)

// missingKey reports whether err is about a missing value, and returns the key of that value.
func missingKey(err error) (key string, missing bool) {
	if valueErr, ok := errors.AsType[*ValueError](err); ok {
		return valueErr.Setting.Key, valueErr.Value == ""
	}
	clusterErr, ok := errors.AsType[*cluster.ConfigError](err)
	if !ok || clusterErr.Value != "" || clusterErr.Err != nil {
		return "", false
	}
	if sectionErr, ok := errors.AsType[*sectionError](err); ok {
		return sectionErr.section.Key + "." + clusterErr.Key, true
	}
	return clusterErr.Key, true
}

// OneOf returns an error if value is not one of the allowed values.
func OneOf(key, value string, allowed ...string) error {
	if slices.Contains(allowed, value) {
		return nil
	}
	return InvalidValue(key, value, "must be "+alternatives(allowed))
}

// alternatives joins words as in "a, b or c".
func alternatives(words []string) string {
	last := len(words) - 1
	if last < 1 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// Positive returns an error if d is zero or negative.
func Positive(key string, d yamlconf.Duration) error {
	if d > 0 {
		return nil
	}
	return InvalidValue(key, d.String(), "must be more than 0s")
}

// mapErrors applies change to each error that is joined in err. An error for which change returns nil is dropped.
func mapErrors(err error, change func(error) error) error {
	if err == nil {
		return nil
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		var all []error
		for _, e := range joined.Unwrap() {
			all = append(all, mapErrors(e, change))
		}
		return errors.Join(all...)
	}
	return change(err)
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
