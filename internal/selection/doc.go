// Package selection finds ineffective entries in the configured topic lists, and suggests corrections. Examples are a
// mistyped topic name, or a glob pattern where a regular expression is expected.
//
// [Lists.Check] is a pure function. Topic discovery, `causeway check` and `causeway
// verify` all use it. A [Reporter] keeps the latest result and emits one event for each new problem.
package selection
