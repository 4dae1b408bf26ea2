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
	reverse        bool // see Config.Reverse
	// targetIsUsed is true if applications of the route have used the target cluster.
	targetIsUsed bool
}

// assessment is the state of one version of the source.
type assessment struct {
	state  State
	reason string
	copied *version   // the version on the target, if the target has the ID for the subject
	free   versionKey // where to import the version, if the state is Pending
}

// swapped reports whether each URL probably leads to the registry of the other cluster. A promote would then find nothing to
// copy.
func (c *comparison) swapped() bool {
	ofMirroredTopic := func(subject string) bool {
		topic, _ := splitSubject(c.target, subject)
		return c.selected.known[topic] != ""
	}
	return !c.targetIsUsed && len(c.source.versions) == 0 && slices.ContainsFunc(c.target.subjects(), ofMirroredTopic)
}

// owns reports whether the route may change the target subject of a selected one, beyond appending the source's versions.
// A subject that is named after a mirrored topic belongs to that topic. Other teams may depend on any other subject, unless the
// sync has created it, and no application of the route has used it yet.
func (c *comparison) owns(subject string) bool {
	return c.selected.topics[subject] != "" || !c.targetIsUsed && !c.diverges(subject)
}

// diverges reports whether the target subject of a selected one has a version that the source subject lacks.
func (c *comparison) diverges(subject string) bool {
	return slices.ContainsFunc(c.target.of(c.selected.targets[subject]), func(other *version) bool {
		return c.source.find(subject, other.ID) == nil
	})
}

// belongsToOthers reports whether another team may depend on the latest version of a subject on the target. That does not apply
// to a copy that the route's own producers use, because they would register their schemas in it too.
func (c *comparison) belongsToOthers(subject string) bool {
	if c.selected.topics[subject] != "" || !c.diverges(subject) {
		return false
	}
	isCopy := slices.ContainsFunc(c.source.of(subject), func(original *version) bool {
		return c.target.find(c.selected.targets[subject], original.ID) != nil
	})
	return !isCopy || !c.selected.direct[subject]
}

// survey returns the highest ID that the target must import, or 0. conflict is the first version whose ID the target uses for
// another schema, or nil.
func (c *comparison) survey(ctx context.Context) (highestPending int, conflict *version, err error) {
	for _, subject := range c.selected.subjects() {
		for _, original := range c.source.of(subject) {
			found, err := c.judge(ctx, original)
			if err != nil {
				return 0, nil, err
			}
			if found.state == Pending && c.target.withID(original.ID) == nil {
				highestPending = max(highestPending, original.ID)
			}
			if found.state == Conflict && conflict == nil {
				conflict = original
			}
		}
	}
	return highestPending, conflict, nil
}

// judge returns the state of a version. Its errors are those of a registry that it had to ask.
func (c *comparison) judge(ctx context.Context, original *version) (assessment, error) {
	conflict, err := c.idConflict(ctx, original)
	if conflict != "" || err != nil {
		return assessment{state: Conflict, reason: conflict}, err
	}

	own := versionKey{c.selected.targets[original.Subject], original.Number}
	if occupant := c.target.versions[own]; occupant != nil && occupant.ID == original.ID {
		return judgeCopy(original, occupant), nil
	}
	isSideSubject := original.Subject != mainSubject(original.Subject) // it only holds an ID
	if holder := c.target.withID(original.ID); holder != nil && isSideSubject {
		return assessment{state: Synced, copied: holder}, nil
	}
	return c.findPlace(original, own), nil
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
		original.Number, original.ID, holder.key()), nil
}

func pending(original *version, free versionKey) assessment {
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
	original := c.source.versions[onSource.key()]
	copied := c.target.versions[onTarget.key()]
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

// findPlace looks for a version that is not in its own place on the target. Another schema has that place after a failover
// has lost a version, after a hard delete, or if another team has a subject with the same name. The ID matters more than the
// version number, because the records have only the ID.
func (c *comparison) findPlace(original *version, own versionKey) assessment {
	if copied := c.relocatedCopy(original, own.subject); copied != nil {
		reason := fmt.Sprintf("version %d (ID %d) is %s on the target", original.Number, original.ID, copied.key())
		return assessment{state: Relocated, reason: reason, copied: copied}
	}

	side := sideSubject(own.subject, original.ID)
	aside := pending(original, versionKey{side, c.target.nextNumber(side)})
	switch {
	case c.belongsToOthers(original.Subject) && !c.needsOwnSubject(own.subject): // its latest version must stay
		return aside
	case c.hasLostTwin(original, own.subject) && !c.needsOwnSubject(own.subject): // AxonOps would return the ID of the twin
		return aside
	case c.target.versions[own] == nil:
		return pending(original, own)
	case c.hasLaterCopy(original, own.subject): // the import would make an old schema the latest one
		return aside
	}
	return pending(original, versionKey{own.subject, c.target.nextNumber(own.subject)})
}

// needsOwnSubject reports whether a subject of the target is in a context of Confluent Schema Registry. That registry then resolves
// an ID only under the subject that the deserializer names. It also accepts one schema under two IDs.
func (c *comparison) needsOwnSubject(subject string) bool {
	latest := c.target.latest(subject)
	return latest != nil && latest.qualified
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
	if other := c.source.versions[versionKey{original.Subject, copied.Number}]; other != nil && other.ID == original.ID {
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
		onSource := c.source.versions[versionKey{original.Subject, other.Number}]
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
	following := map[versionKey]int{} // the number of the stage after that of each version
	var place func(at versionKey) int
	place = func(at versionKey) int {
		v := c.source.versions[at]
		if next, placed := following[at]; placed || v == nil {
			return next
		}
		following[at] = 0 // it ends a cycle of references

		stage := 0
		numbers := c.source.numbers[v.Subject]
		if i, _ := slices.BinarySearch(numbers, v.Number); i > 0 {
			stage = place(versionKey{v.Subject, numbers[i-1]})
		}
		for _, used := range v.References {
			stage = max(stage, place(used.key()))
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
			place(v.key())
		}
	}
	return stages
}
