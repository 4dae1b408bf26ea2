// Package format has the number of the stored format, and the decoder of stored values.
//
// A format grows only by new keys and tables. A stored value never gains a field, so a value with an unknown field is from
// a newer format. Decode refuses it, because the next write would drop that field. docs/development/formats.md has the
// whole rule, and package convert turns older state into the current format.
package format

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
)

// Current is the format that this release writes.
const Current = 2

// NewerError means that a newer release has written the state. The state is intact, so no message may call it corrupt.
type NewerError struct {
	Found string // the evidence, such as "format 3"
}

// Error names both formats, and what the operator can do.
func (e *NewerError) Error() string {
	return fmt.Sprintf("it has %s, which a newer release of Causeway has written, but this release reads at most format %d; "+
		"use the newer release, or a backup from before the upgrade (see docs/guides/operations.md#roll-back)", e.Found, Current)
}

// IsNewer reports whether an error wraps a *NewerError.
func IsNewer(err error) bool {
	_, newer := errors.AsType[*NewerError](err)
	return newer
}

// Check returns a *NewerError if this release cannot read the format with a number.
func Check(number int) error {
	if number > Current {
		return &NewerError{Found: fmt.Sprintf("format %d", number)}
	}
	return nil
}

// Version is the field "v" of the stored values that have one. It is not the number of the format.
const Version = 1

// CheckVersion returns an error unless the field "v" of a stored value is Version.
func CheckVersion(version int) error {
	switch {
	case version > Version:
		return &NewerError{Found: fmt.Sprintf(`a later format ("v":%d)`, version)}
	case version < Version:
		return errors.New(`the field "v" is missing or invalid`)
	}
	return nil
}

// Decode is like json.Unmarshal, but returns a *NewerError if the text has a field that the value lacks.
func Decode(text []byte, into any) error {
	strict := jsonv2.JoinOptions(json.DefaultOptionsV1(), jsonv2.RejectUnknownMembers(true))
	err := jsonv2.Unmarshal(text, into, strict)
	if err == nil {
		return nil
	}

	// Only the errors of version 2 have a type for an unknown field, but their wording changes from run to run.
	typed := jsonv2.Unmarshal(text, into, strict, json.ReportErrorsWithLegacySemantics(false))
	if cause, ok := errors.AsType[*jsonv2.SemanticError](typed); ok && errors.Is(cause.Err, jsonv2.ErrUnknownName) {
		return &NewerError{Found: fmt.Sprintf("a later format (the field %q)", cause.JSONPointer.LastToken())}
	}
	return err
}
