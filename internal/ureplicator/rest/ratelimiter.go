package rest

import (
	"errors"
	"math"
	"net/http"
	"strconv"
)

// errInvalidRate has the message that uReplicator's rate limiter uses for an invalid rate.
var errInvalidRate = errors.New("rate must be positive")

// NewRateLimiter returns the REST API of uReplicator's worker: PUT /ratelimiter?messagerate=R, with R in records per
// second. The callback "set" is called only with a positive, finite rate. If the callback returns an error, the client
// receives the error message.
func NewRateLimiter(set func(recordsPerSecond float64) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path != "/ratelimiter":
			writeStatus(w, r, http.StatusNotFound)
		case r.Method != http.MethodPut:
			w.Header().Set("Allow", http.MethodPut)
			writeStatus(w, r, http.StatusMethodNotAllowed)
		default:
			limitRate(w, r.URL.Query().Get("messagerate"), set)
		}
	})
}

func limitRate(w http.ResponseWriter, text string, set func(float64) error) {
	if text == "" {
		writeText(w, http.StatusBadRequest, "Failed to add new rate limit due to missing parameter messagerate\n")
		return
	}
	if err := applyRate(text, set); err != nil {
		writeText(w, http.StatusBadRequest, "Failed to add new topic, with exception: %s\n", err)
		return
	}
	writeText(w, http.StatusOK, "Successfully set rate: %s\n", text) // echo the rate exactly as the client wrote it
}

func applyRate(text string, set func(float64) error) error {
	rate, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return err
	}
	if rate <= 0 || math.IsNaN(rate) || math.IsInf(rate, 0) {
		return errInvalidRate
	}
	return set(rate)
}
