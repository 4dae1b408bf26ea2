// Package status holds the status of a route, and the one function that decides whether the route is healthy.
//
// The model is that of the conditions of a Kubernetes object. A component reports facts and [Condition] values. It never
// sets a state, and it never changes what another component has reported. [Evaluate] derives the states, the health,
// "caught up" and the failover readiness. The API, the CLI, the web UI, the metrics and the cutovers only display or
// compare that result.
//
//	lane ──► connector ──► worker (Report) ──► controller (Facts) ──► Evaluate ──► Status ──► API
//
// # Guarantees
//
//   - A good verdict needs evidence. The zero value of every fact means unknown, and so does a fact that has expired.
//     Removing a fact, or making it older, never improves the result of Evaluate.
//   - Every condition has a [Type], one of about 40 stable names, and a [Code], its reason. Every reason has a summary and
//     a remedy. Alerts, route.readiness.ignore and the runbook use only the types.
//   - A fault that Kafka can repair by itself is a warning at first. One rule, [Trouble], decides when it becomes an error.
//   - Evaluate does no I/O and does not read the clock.
//
// # Adding a reason
//
// Add a constant to codes.go, an entry to catalogue.yaml and a row to effects.txt. The entry names the condition of
// conditions.yaml that asks the operator for the same action. If the reason is ignorable, the existing entries of
// route.readiness.ignore cover it, so it must not be much worse than the other ignorable reasons of that condition.
package status
