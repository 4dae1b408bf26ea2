// Package finding has the facts that the checks of cutovers report, and turns them into blockers and warnings.
//
// A check adds a [Fact] to a [Set]: a reason, a subject and a detail. It never names an effect. A [Policy] looks the effect
// up in the table internal/status/effects.txt, and applies --accept and route.readiness.ignore. [Set.List] omits repeated
// facts, and combines the others into findings. Their summaries and remedies come only from the catalogue in package
// status. The package does no I/O.
package finding
