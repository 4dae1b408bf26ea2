package lifecycle

import (
	"slices"

	catalogue "github.com/causeway-mirror/causeway/internal/status"
)

// The model remembers the reasons that the operator has read, and its exemptions apply only to those. The command gets
// their risks. Damage from another finding of an accepted risk is therefore a violation too.

// riskOf returns the word that the output tells the operator to accept for a reason, or "".
func riskOf(code string) string { return string(catalogue.Code(code).Risk()) }

// risksOf returns the sorted risks of some reasons.
func risksOf(codes []string) (risks []string) {
	for _, code := range codes {
		risks = append(risks, riskOf(code))
	}
	slices.Sort(risks)
	return without(slices.Compact(risks), "")
}

// checkCovered checks that a report lists as accepted only the findings of the risks that its command has accepted.
func (w *world) checkCovered(kind string, s selection, result cutoverResult) {
	for _, found := range result.warnings {
		if found.Accepted && !slices.Contains(result.acceptedRisks, found.Risk) {
			w.violate(15, "covered-by-another-risk/"+kind+"/"+found.Code, s.topic, "the plan accepts %v: %s", result.acceptedRisks, result.output)
		}
	}
}

// checkRisksAreSeparate checks that each blocker of a refused command remains if all other risks are accepted. It compares
// dry runs, and ignores a blocker that has ended by itself in the meantime.
func (w *world) checkRisksAreSeparate(kind string, s selection, refused cutoverResult) {
	if refused.disturbed || len(refused.refusedWith) == 0 || len(w.faults) > 0 && kind != failover {
		return
	}
	for _, risk := range risksOf(refused.codes) {
		args := append(w.cutoverArgs(kind, s, nil, ""), "--dry-run")
		if slices.Contains(args, risk) {
			continue
		}
		for _, other := range catalogue.Risks() {
			if string(other.Risk) != risk && !changesDecisions(kind, string(other.Risk)) {
				args = append(args, "--accept", string(other.Risk))
			}
		}
		withOthers := w.readPlan(args)
		if withOthers.State != "planned" {
			continue
		}

		passed := slices.DeleteFunc(without(refused.codes, codesOf(withOthers.Blockers)...), func(code string) bool {
			return riskOf(code) != risk
		})
		w.logf("with all other risks accepted, the blockers of %s that pass are %v", risk, passed)
		if len(passed) == 0 {
			continue
		}
		for _, blocker := range w.dryRun(kind, s, nil).Blockers {
			if slices.Contains(passed, blocker.Code) {
				w.violate(15, "passes-with-other-risks/"+kind+"/"+blocker.Code, s.topic, "%v: %s", args, blocker.Message)
			}
		}
	}
}

// changesDecisions reports whether accepting a risk decides between rebuilding a topic and continuing it. The findings of
// the other way then no longer exist.
func changesDecisions(kind, risk string) bool {
	continues := risk == riskOf(offsetsInexact) || risk == offsetsDiffer
	return kind == failback && continues || kind == undo && risk == topicRebuilt
}
