package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/route"
)

func pauseTopic(on bool) func(*http.Request, Admin) error {
	return func(r *http.Request, admin Admin) error {
		return admin.PauseTopic(r.Context(), r.PathValue("topic"), on)
	}
}

func pausePartition(on bool) func(*http.Request, Admin, route.Partition) error {
	return func(r *http.Request, admin Admin, p route.Partition) error {
		return admin.PausePartition(r.Context(), p, on)
	}
}

func limitTopic(r *http.Request, admin Admin) error {
	limits, err := readLimits(r)
	if err != nil {
		return err
	}
	return admin.LimitTopic(r.Context(), r.PathValue("topic"), limits)
}

func limitPartition(r *http.Request, admin Admin, p route.Partition) error {
	limits, err := readLimits(r)
	if err != nil {
		return err
	}
	return admin.LimitPartition(r.Context(), p, limits)
}

// readLimits parses rate limits, which replace the current ones. An omitted limit means unlimited.
func readLimits(r *http.Request) (control.Limits, error) {
	var body struct {
		Records *float64 `json:"records_per_second"`
		Bytes   *float64 `json:"bytes_per_second"`
	}
	var limits control.Limits
	if err := decode(r, &body); err != nil {
		return limits, err
	}
	if body.Records == nil && body.Bytes == nil {
		return limits, fmt.Errorf("%w: set records_per_second or bytes_per_second; 0 means unlimited", control.ErrInvalid)
	}
	if body.Records != nil {
		limits.RecordsPerSecond = *body.Records
	}
	if body.Bytes != nil {
		limits.BytesPerSecond = *body.Bytes
	}
	return limits, limits.Validate()
}

func retryPartition(r *http.Request, admin Admin, p route.Partition) error {
	return admin.Retry(r.Context(), p)
}

// resetPartition handles a request to reset a partition's offset. It immediately rejects an offset below the last known
// log start offset. The log start offset only increases, so such a reset could never succeed.
func (s *Server) resetPartition(r *http.Request, admin Admin, p route.Partition) error {
	to, err := readResetTarget(r)
	if err != nil {
		return err
	}
	if at, ok := to.Offset(); ok {
		for _, partition := range s.deps.Mirror.Snapshot().Partitions {
			if partition.id() == p && at < partition.SourceStart {
				return fmt.Errorf("%w: field \"to\": offset %d is below the log start offset %d of the source", control.ErrInvalid, at, partition.SourceStart)
			}
		}
	}
	return admin.Reset(r.Context(), p, to)
}

// readResetTarget parses the body of a reset request. An offset may be a JSON number or a string.
func readResetTarget(r *http.Request) (control.OffsetSpec, error) {
	var body struct {
		To json.RawMessage `json:"to"`
	}
	if err := decode(r, &body); err != nil {
		return control.OffsetSpec{}, err
	}
	if len(body.To) == 0 {
		return control.OffsetSpec{}, fmt.Errorf("%w: field \"to\" is required and must be earliest, latest, target, an offset, or a time such as 2006-01-02T15:04:05Z", control.ErrInvalid)
	}
	text := string(body.To)
	if text[0] == '"' {
		if err := json.Unmarshal(body.To, &text); err != nil {
			return control.OffsetSpec{}, fmt.Errorf("%w: to: %w", control.ErrInvalid, err)
		}
	}
	to, err := control.ParseOffsetSpec(text)
	if err != nil {
		return control.OffsetSpec{}, fmt.Errorf("%w: %w", control.ErrInvalid, err)
	}
	return to, nil
}

// decode reads a JSON request body and rejects unknown fields. If the body is empty, the destination value is
// unchanged.
func decode(r *http.Request, into any) error {
	decoder := json.NewDecoder(r.Body)
	decoder.DisallowUnknownFields()
	err := decoder.Decode(into)
	// The message of this error names Go types, so it is replaced below.
	wrong, wrongType := errors.AsType[*json.UnmarshalTypeError](err)
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case wrongType && wrong.Type.Kind() == reflect.String:
		return fmt.Errorf("%w: %s: %s: must be a string", control.ErrInvalid, wrong.Field, wrong.Value)
	case wrongType && wrong.Field != "":
		return fmt.Errorf("%w: %s: %s: must be a number", control.ErrInvalid, wrong.Field, wrong.Value)
	case wrongType:
		return fmt.Errorf("%w: invalid request body: expected a JSON object, found %s", control.ErrInvalid, wrong.Value)
	case err != nil:
		return fmt.Errorf("%w: invalid request body: %s", control.ErrInvalid, strings.TrimPrefix(err.Error(), "json: "))
	}
	if _, err = decoder.Token(); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%w: invalid request body: unexpected data after the JSON value", control.ErrInvalid)
	}
	return nil
}
