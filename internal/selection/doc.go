// Package selection finds entries of topic lists that have no effect, such as a mistyped name or a glob pattern that
// was written where a regular expression is expected. It also suggests a correction.
//
// [Lists.Check] is a pure function. Topic discovery in standalone and cluster mode, `causeway check` and `causeway
// verify` all use it. A [Reporter] keeps the latest result and emits one event for each new problem.
package selection
