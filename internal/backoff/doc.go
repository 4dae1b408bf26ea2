// Package backoff schedules retries and periodic work. Retries use capped exponential backoff with full jitter, so that
// many callers do not retry against a failed peer at the same moment.
//
// Every wait, including that for a Mutex, returns as soon as its context is canceled. The package starts no goroutines
// and imports only the standard library.
package backoff
