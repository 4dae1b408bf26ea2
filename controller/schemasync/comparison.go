package schemasync

import (
	"context"
	"fmt"
	"slices"
)

// comparison relates the selected versions of the source to the target. It changes neither registry.
type comparison struct {
	source, target *snapshot
	selected       *selected
	equality       *equality
	// targetInUse is true if applications may use the target cluster, so that its registry may be the active one.
	targetInUse bool
}

// assessment is the state of one version of the source.
type assessment struct {
	state  State
	reason string
	copied *version // the version on the target, if the target has the ID for the subject
	free   slot     // where to import the version, if the state is Pending
}

// afterCutover reports whether both registries may have assigned version numbers, each for good reason.
func (c *comparison) afterCutover() bool {
	return latestReservation(c.source) != 0 || latestReservation(c.target) != 0
}

// targetIsActive reports whether the latest cutover has made the target writable, so that applications register their schemas
// there.
func (c *comparison) targetIsActive() bool {
	return c.target.mode == modeReadWrite && latestReservation(c.target) > latestReservation(c.source)
}

// syncedBackwards reports whether the source is the standby of the target. That is the case for a direction that mirrors
// some topics back, while the applications still use the old registry. The other direction then copies the changes.
func (c *comparison) syncedBackwards() bool { return c.targetInUse && c.modesReversed() }

// modesReversed reports whether the source has the mode of a standby, and the target looks like the active registry.
func (c *comparison) modesReversed() bool {
	return c.source.mode == modeImport && c.target.mode != modeImport && len(c.target.versions) > 0
}

// judge returns the state of a version. Its errors are those of a registry that it had to ask.
func (c *comparison) judge(ctx context.Context, original *version) (assessment, error) {
	conflict, err := c.idConflict(ctx, original)
	if conflict != "" || err != nil {
		return assessment{state: Conflict, reason: conflict}, err
	}

	holder := c.target.withID(original.ID)
	own := slot{c.selected.targets[original.Subject], original.Number}
	occupant := c.target.versions[own]
	switch {
	case holder != nil && c.syncedBackwards(): // the other direction compares the rest
		return assessment{state: Synced, copied: holder}, nil
	case occupant != nil && occupant.ID == original.ID:
		return judgeCopy(original, occupant), nil
	case c.afterCutover() || c.selected.aliases[own.subject]: // an alias has the same name on both sides
		return c.judgeAfterCutover(original, own), nil
	case occupant != nil:
		reason := fmt.Sprintf("version %d has ID %d, but ID %d on the target", original.Number, original.ID, occupant.ID)
		return assessment{state: Conflict, reason: reason}, nil
	}
	return pending(original, own), nil
}

// idConflict describes the other schema that the target has under the ID of a version. It returns "" if there is none.
func (c *comparison) idConflict(ctx context.Context, original *version) (string, error) {
	holder := c.target.withID(original.ID)
	if holder == nil {
		return "", nil
	}
	same, err := c.sameSchema(ctx, original, holder)
	if same || err != nil {
		return "", err
	}
	return fmt.Sprintf("version %d has ID %d, but the target uses that ID for another schema, in %s",
		original.Number, original.ID, holder.slot()), nil
}

func pending(original *version, free slot) assessment {
	return assessment{state: Pending, reason: fmt.Sprintf("version %d (ID %d) is not copied yet", original.Number, original.ID), free: free}
}

// sameSchema reports whether two versions decode records in the same way. References are compared by the IDs that they lead
// to, because the subjects can have other names on the target.
func (c *comparison) sameSchema(ctx context.Context, original, copied *version) (bool, error) {
	if len(original.References) != len(copied.References) {
		return false, nil
	}
	for _, used := range original.References {
		matches := func(other reference) bool { return other.Name == used.Name && c.sameReferent(used, other) }
		if !slices.ContainsFunc(copied.References, matches) {
			return false, nil
		}
	}
	return c.equality.sameText(ctx, original, copied)
}

func (c *comparison) sameReferent(onSource, onTarget reference) bool {
	original := c.source.versions[onSource.slot()]
	copied := c.target.versions[onTarget.slot()]
	if original == nil || copied == nil { // it is in another context, or it was deleted permanently
		return onSource == onTarget
	}
	return original.ID == copied.ID
}

// judgeCopy compares what does not affect the decoding of a record.
func judgeCopy(original, copied *version) assessment {
	renamesReference := !slices.Equal(original.References, copied.References)
	difference := ""
	switch {
	case !equalJSON(original.RuleSet, copied.RuleSet):
		difference = "has other rules on the target, or none"
	case !equalJSON(original.Metadata, copied.Metadata):
		difference = "has other metadata on the target, or none"
	case renamesReference && copied.GUID != "" && original.GUID != "" && original.GUID != copied.GUID:
		difference = "references a renamed subject, so the target cannot resolve its GUID from a record header"
	case original.deleted() && !copied.deleted():
		difference = "is soft-deleted only on the source"
	case !original.deleted() && copied.deleted():
		difference = "is soft-deleted only on the target"
	}
	if difference == "" {
		return assessment{state: Synced, copied: copied}
	}
	return assessment{state: Differs, reason: fmt.Sprintf("version %d %s", original.Number, difference), copied: copied}
}

// judgeAfterCutover finds a place for a version whose own place may be taken by a schema that a failover has lost. The ID
// matters more than the version number, because the records have only the ID.
func (c *comparison) judgeAfterCutover(original *version, own slot) assessment {
	if copied := c.relocatedCopy(original, own.subject); copied != nil {
		reason := fmt.Sprintf("version %d (ID %d) is %s on the target", original.Number, original.ID, copied.slot())
		return assessment{state: Relocated, reason: reason, copied: copied}
	}

	side := sideSubject(own.subject, original.ID)
	aside := pending(original, slot{side, c.target.nextNumber(side)})
	switch {
	case c.hasLostTwin(original, own.subject): // AxonOps would return the ID of the twin
		return aside
	case c.target.versions[own] == nil:
		return pending(original, own)
	case c.hasLaterCopy(original, own.subject): // the import would make an old schema the latest one
		return aside
	}
	return pending(original, slot{own.subject, c.target.nextNumber(own.subject)})
}

// relocatedCopy returns the version under which the target has the ID for a subject, or nil. It skips a version that is the
// copy of another one, because a subject gets a new version with the old ID if a deleted schema is registered again.
func (c *comparison) relocatedCopy(original *version, subject string) *version {
	if copied := c.target.find(sideSubject(subject, original.ID), original.ID); copied != nil {
		return copied
	}
	copied := c.target.find(subject, original.ID)
	if copied == nil || copied.deleted() && !original.deleted() {
		return nil
	}
	if other := c.source.versions[slot{original.Subject, copied.Number}]; other != nil && other.ID == original.ID {
		return nil
	}
	return copied
}

// hasLostTwin reports whether a subject of the target has the same schema under another ID. That is the usual result of a
// lost schema, because its producer registers it again after the failover.
func (c *comparison) hasLostTwin(original *version, subject string) bool {
	text := original.normalText()
	return slices.ContainsFunc(c.target.of(subject), func(other *version) bool {
		sameReferences := slices.EqualFunc(original.References, other.References, c.sameReferent)
		if other.ID == original.ID || !sameReferences {
			return false
		}
		// The source may have both too, for example with different metadata.
		onSource := c.source.versions[slot{original.Subject, other.Number}]
		isCopy := onSource != nil && onSource.ID == other.ID
		return !isCopy && other.normalText() == text
	})
}

// hasLaterCopy reports whether a subject of the target has a schema that follows a version on the source.
func (c *comparison) hasLaterCopy(original *version, subject string) bool {
	return slices.ContainsFunc(c.source.of(original.Subject), func(later *version) bool {
		return later.Number > original.Number && c.target.find(subject, later.ID) != nil
	})
}

// inImportOrder returns the selected versions in stages. The versions that one references, and the lower versions of its
// subject, are in earlier stages.
func (c *comparison) inImportOrder() (stages [][]*version) {
	following := map[slot]int{} // the number of the stage after that of each version
	var place func(at slot) int
	place = func(at slot) int {
		v := c.source.versions[at]
		if next, placed := following[at]; placed || v == nil {
			return next
		}
		following[at] = 0 // it ends a cycle of references

		stage := 0
		numbers := c.source.numbers[v.Subject]
		if i, _ := slices.BinarySearch(numbers, v.Number); i > 0 {
			stage = place(slot{v.Subject, numbers[i-1]})
		}
		for _, used := range v.References {
			stage = max(stage, place(used.slot()))
		}

		if stage == len(stages) {
			stages = append(stages, nil)
		}
		stages[stage] = append(stages[stage], v)
		following[at] = stage + 1
		return stage + 1
	}

	for _, subject := range c.selected.subjects() {
		for _, v := range c.source.of(subject) {
			place(v.slot())
		}
	}
	return stages
}
