// Package summary builds the short answers that the CLI and the web UI show (ADR 55): for the status of a route, for the
// readiness, and for a cutover in each of its states. It does no I/O, and reads no clock.
//
// A summary gives the answer, then the exceptions, then the next command. These rules apply to all of them:
//
//   - The length does not depend on the number of partitions, topics or groups. Exceptions that do not fit on about two
//     screens are omitted, the least important first, and the summary says so.
//   - What a cutover deletes is a fact, so it is never omitted.
//   - An expected consequence of a disaster is a fact, and not an exception.
//   - Exceptions name conditions and risks, but no reasons.
//   - Clusters have their names. Times are in UTC, and are rounded down. An unknown value is shown as unknown.
//   - A command is never shortened or wrapped.
package summary
