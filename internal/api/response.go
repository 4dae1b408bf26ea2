package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// ErrorResponse is the body of every error response.
type ErrorResponse struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	// Blockers lists why a cutover was refused. Code is then that of the first blocker.
	Blockers []finding.Finding `json:"blockers,omitempty"`
	Summary  *status.Summary   `json:"summary,omitempty"` // of the blockers
}

// responseError is an error that chooses its own HTTP status and error code.
type responseError struct {
	status        int
	code, message string
	retrySoon     bool // sets the header Retry-After
}

func (e *responseError) Error() string { return e.message }

// unavailable returns an error that gets the status 503, whatever the category of its cause is.
func unavailable(message string) error {
	return &responseError{status: http.StatusServiceUnavailable, code: "unavailable", message: message}
}

// retrySoon returns an error that gets the status 503 and the header Retry-After.
func retrySoon(code, message string) error {
	return &responseError{status: http.StatusServiceUnavailable, code: code, message: message, retrySoon: true}
}

// invalidf returns an error that gets the status 422.
func invalidf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", route.ErrInvalid, fmt.Sprintf(format, args...))
}

// notFoundf returns an error that gets the status 404.
func notFoundf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", route.ErrNotFound, fmt.Sprintf(format, args...))
}

// writeFailure responds with the HTTP status and error code that correspond to err.
func writeFailure(w http.ResponseWriter, err error) {
	if failure, ok := errors.AsType[*responseError](err); ok {
		if failure.retrySoon {
			w.Header().Set("Retry-After", "1")
		}
		writeError(w, failure.status, failure.code, err.Error())
		return
	}
	if refused, ok := errors.AsType[*finding.RefusedError](err); ok {
		respond(w, http.StatusConflict, ErrorResponse{
			Code:     string(refused.Blockers[0].Code),
			Message:  refused.Error(),
			Blockers: refused.Blockers,
			Summary:  summary.OfRefusal(refused.Blockers, summary.Context{}),
		})
		return
	}

	for _, kind := range []struct {
		of   error
		code int
		name string
	}{
		{route.ErrNotFound, http.StatusNotFound, "not_found"},
		{route.ErrAbsent, http.StatusNotFound, "not_found"},
		{route.ErrExists, http.StatusConflict, "conflict"},
		{route.ErrAlready, http.StatusConflict, "conflict"},
		{route.ErrUnsupported, http.StatusConflict, "conflict"},
		{route.ErrInvalid, http.StatusUnprocessableEntity, "invalid"},
		{route.ErrNoSource, http.StatusUnprocessableEntity, "invalid"},
		{route.ErrNotLeader, http.StatusServiceUnavailable, "no_leader"},
	} {
		if errors.Is(err, kind.of) {
			writeError(w, kind.code, kind.name, messageOf(err, kind.of))
			return
		}
	}
	writeError(w, http.StatusServiceUnavailable, "unavailable", err.Error())
}

// messageOf returns the text of err without its category, which the error code conveys.
func messageOf(err, category error) string {
	return strings.TrimPrefix(err.Error(), category.Error()+": ")
}

func writeError(w http.ResponseWriter, code int, kind, message string) {
	respond(w, code, ErrorResponse{Code: kind, Message: message})
}

func respond(w http.ResponseWriter, code int, body any) {
	text, err := json.Marshal(body)
	if err != nil { // not expected: body is always one of this program's types
		code = http.StatusInternalServerError
		text = []byte(`{"code":"internal","message":"failed to encode the response as JSON"}`)
	}
	writeJSON(w, code, text)
}

func writeJSON(w http.ResponseWriter, code int, text []byte) {
	text = withoutNeedlessRoute(w, text)
	if counting, ok := w.(*countingWriter); ok && counting.replace != nil {
		replace := counting.replace
		counting.replace = nil
		if err := replace(code); err != nil {
			writeFailure(w, err)
			return
		}
	}
	if counting, ok := w.(*countingWriter); ok && counting.reserve != nil {
		reserve := counting.reserve
		counting.reserve = nil
		if err := reserve(len(text)); err != nil {
			writeFailure(w, err)
			return
		}
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(code)
	_, _ = w.Write(append(text, '\n'))
}
