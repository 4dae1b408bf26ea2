// Package selection finds entries of topic lists that have no effect, such as a mistyped name or a glob that was meant
// as a regular expression, and suggests a correction.
//
// [Lists.Check] is pure. Discovery in both modes, `causeway check` and `causeway verify` all use it. A [Reporter] keeps
// the latest result and emits one event for each new problem.
package selection
