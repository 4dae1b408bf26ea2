// Package halt marks the errors that a retry does not fix. A partition that fails to start with such an error is
// halted: it is still retried, but an operator has to change something.
package halt

import (
	"errors"
	"fmt"

	"github.com/causeway-mirror/causeway/offsets"
)

// Error is an error that needs an operator.
type Error struct{ error }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.error }

// Wrap marks err as an *Error.
func Wrap(err error) error { return &Error{err} }

// Errorf is fmt.Errorf for an *Error.
func Errorf(format string, args ...any) error { return Wrap(fmt.Errorf(format, args...)) }

// Is reports whether err wraps an *Error.
func Is(err error) bool {
	_, ok := errors.AsType[*Error](err)
	return ok
}

// StoreError wraps an error of the checkpoint store. Only an unavailable store is retriable; other errors halt.
func StoreError(operation string, err error) error {
	err = fmt.Errorf("%s: %w", operation, err)
	if errors.Is(err, offsets.ErrUnavailable) {
		return err
	}
	return Wrap(err)
}
