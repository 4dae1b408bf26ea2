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

// ValueError reports an invalid configuration value.
type ValueError struct {
	Key, Value string // Value is empty if the value is missing
	Reason     string
}

// Error returns the key, the value and the reason as one line.
func (f *ValueError) Error() string { return fmt.Sprintf("%s %q: %s", f.Key, f.Value, f.Reason) }

// InvalidValue returns a *ValueError. If key is a configuration key that has a flag, the error names the flag too.
func InvalidValue(key, value, reason string) error { return &ValueError{withFlag(key), value, reason} }

// JoinFileErrors combines the parse errors and the validation errors of a configuration file into one error. It is for
// programs without command-line flags, so it removes flag names from the messages. It also removes the "missing value"
// errors that a parse error may have caused.
func JoinFileErrors(path string, fileErr, validationErr error) error {
	return errors.Join(fileErr, PrefixEach(StripFlagNames(DropFollowUpErrors(validationErr, fileErr)), path+": "))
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
		if missing && (anything || slices.ContainsFunc(unread, func(part string) bool { return key == part || strings.HasPrefix(key, part+".") })) {
			return nil
		}
		return e
	})
}

var (
	listItem = regexp.MustCompile(`\[\d+\].*$`)
	flagName = regexp.MustCompile(` \(--[a-z-]+\)`)
)

// missingKey reports whether err is about a missing value, and returns the key of that value.
func missingKey(err error) (key string, missing bool) {
	if ours, ok := errors.AsType[*ValueError](err); ok {
		return flagName.ReplaceAllString(ours.Key, ""), ours.Value == ""
	}
	theirs, ok := errors.AsType[*cluster.ConfigError](err)
	if !ok || theirs.Value != "" || theirs.Err != nil {
		return "", false
	}
	place, _, _ := strings.Cut(err.Error(), theirs.Key+":")
	return strings.ReplaceAll(flagName.ReplaceAllString(place, ""), ": ", ".") + theirs.Key, true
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

// StripFlagNames removes flag names such as " (--listen)" from each error that is joined in err. It is for programs
// that do not have those flags.
func StripFlagNames(err error) error {
	return mapErrors(err, func(e error) error { return &rewordedError{flagName.ReplaceAllString(e.Error(), ""), e} })
}

// rewordedError is an error with a different message.
type rewordedError struct {
	message string
	err     error
}

func (e *rewordedError) Error() string { return e.message }
func (e *rewordedError) Unwrap() error { return e.err }

// PrefixEach adds a prefix to each error that is joined in err.
func PrefixEach(err error, prefix string) error {
	return mapErrors(err, func(err error) error { return fmt.Errorf("%s%w", prefix, err) })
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
