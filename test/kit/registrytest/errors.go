package registrytest

import (
	"fmt"
	"net/http"
)

const (
	codeSubjectNotFound       = 40401
	codeVersionNotFound       = 40402
	codeSchemaNotFound        = 40403
	codeSubjectSoftDeleted    = 40404
	codeSubjectNotSoftDeleted = 40405
	codeVersionSoftDeleted    = 40406
	codeVersionNotSoftDeleted = 40407
	codeConfigNotFound        = 40408
	codeModeNotFound          = 40409
	codeInvalidSchema         = 42201
	codeInvalidVersion        = 42202
	codeInvalidCompatibility  = 42203
	codeInvalidMode           = 42204
	codeNotPermitted          = 42205
	codeReferenceExists       = 42206
	codeStoreFailed           = 50001
)

// Error is a rejected request. The methods of Registry return errors of this type.
type Error struct {
	// Code is an HTTP status, or an HTTP status followed by two digits.
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s (error code %d)", e.Message, e.Code)
}

func (e *Error) status() int {
	if e.Code < 1000 {
		return e.Code
	}
	return e.Code / 100
}

func reject(code int, format string, args ...any) error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

var (
	errUnknownPath      = reject(http.StatusNotFound, "Not Found")
	errMethodNotAllowed = reject(http.StatusMethodNotAllowed, "Method Not Allowed")
)
