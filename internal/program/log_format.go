package program

import "errors"

// logFormatError wraps an error together with the log format in which it must be printed.
type logFormatError struct {
	format string
	err    error
}

func (e *logFormatError) Error() string { return e.err.Error() }
func (e *logFormatError) Unwrap() error { return e.err }

// WithLogFormat attaches the value of log.format to a fatal error, so that PrintError uses the same format as the log.
// It returns nil if err is nil.
func WithLogFormat(format string, err error) error {
	if err == nil {
		return nil
	}
	return &logFormatError{format, err}
}

// LogFormat returns the format that WithLogFormat attached to err, or "" if there is none.
func LogFormat(err error) string {
	if e, ok := errors.AsType[*logFormatError](err); ok {
		return e.format
	}
	return ""
}
