package cli

// This file implements --export-stranded.

import (
	"context"
	"fmt"
	"slices"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// concernsRecords reports whether accepting a risk gives up records that only the old source has.
func concernsRecords(risk status.Risk) bool {
	return risk == status.RiskStrandedRecords || risk == status.RiskRecordsDeleted
}

// acceptsExported reports whether the command accepts the gaps with a code after it has exported them.
func (c *cutoverCommand) acceptsExported(code status.Code) bool {
	return c.exportFile != "" && slices.Contains(gaps.Codes(), code) && c.accept.Covers(code)
}

// exportedWarning replaces the advice to export stranded records in a warning of a dry run. An operator who has not given up
// those records may be ending a drill, and no undo is possible after the failback.
func (c *cutoverCommand) exportedWarning(plan *cutover.Plan, warning finding.Finding) finding.Finding {
	warning = finding.Exported(warning, c.exportFile)
	if plan.Kind == cutover.Failback && plan.State == planstate.Planned && !c.acceptsExported(warning.Code) {
		texts := finding.Context{Route: c.route, Source: plan.Source, Target: plan.Target, Command: c.command()}
		undo := texts.Fill(warning.Code.Entry().Cases[status.CaseKept], cmdline.Scope{})
		warning.Remedy += " " + cmdline.Rewrite(undo, c.complete)
	}
	return warning
}

// acceptExported accepts the exported gaps whose risks are in --accept. It prints that at once, because the plan may still be
// refused or end early.
func (c *cutoverCommand) acceptExported(ctx context.Context, mirror *client.Client) error {
	exported := slices.DeleteFunc(slices.Clone(c.exportedGaps), func(g routed[gaps.Gap]) bool {
		return !g.item.Accepted.IsZero() || !c.acceptsExported(g.item.Code)
	})
	if len(exported) == 0 {
		return nil
	}
	if err := acceptGaps(ctx, mirror, exported); err != nil {
		return err
	}
	c.acceptedGaps = true
	fmt.Fprintf(c.stderr, "%s accepted\n", human.Plural(len(exported), "exported gap"))
	return nil
}

// hasExportedAllGaps reports whether the file has all gaps that a finished failback has left to accept. A producer may have
// written between the export and the end of the plan, and `gaps accept` would give up those records too.
func (c *cutoverCommand) hasExportedAllGaps(ctx context.Context, mirror *client.Client, plan *cutover.Plan) bool {
	if len(c.exportedGaps) == 0 || plan.Kind != cutover.Failback || plan.State != planstate.Done {
		return false
	}
	knownGaps, err := strandedGaps(ctx, mirror, plan)
	if err != nil { // the advice of the server is safe
		return false
	}

	needsExport := func(known routed[gaps.Gap]) bool {
		gap := &known.item
		covers := func(exported routed[gaps.Gap]) bool {
			saved := &exported.item
			return gapPartition(saved) == gapPartition(gap) && saved.From == gap.From && saved.To == gap.To
		}
		hasRecords := gap.Kind != offsets.GapTruncated
		return hasRecords && gap.Accepted.IsZero() && !slices.ContainsFunc(c.exportedGaps, covers)
	}
	return !slices.ContainsFunc(knownGaps, needsExport)
}

// exportStranded exports the gaps that the source of a plan has in its topics, and returns them. It does nothing without
// --export-stranded. It also writes no file if the plan is refused before the records are read, because an empty file would
// claim that no record is stranded. For a rebuilt topic, it exports the unique records instead of the gaps.
func (c *cutoverCommand) exportStranded(ctx context.Context, mirror *client.Client, plan *cutover.Plan) ([]routed[gaps.Gap], error) {
	unread := hasFinding(plan.Blockers, status.SourceUnreachable, status.SourceAuthenticationFailed, status.SourceReplaced)
	unread = unread || plan.Kind == cutover.Undo && len(plan.Blockers) > 0 && !plan.Rebuilds()
	if c.exportFile == "" || len(plan.Topics) == 0 || unread {
		return nil, nil
	}

	var export recordExport
	if plan.Rebuilds() {
		if proceed, err := uniqueRecordsReadable(plan, c.exportFile, c.stderr); !proceed {
			return nil, err
		}
		export = append(export, uniqueRecordsPart(mirror.RouteID(), plan, c.stderr))
	}
	knownGaps, err := strandedGaps(ctx, mirror, plan)
	if err != nil {
		return nil, err
	}
	part := gapsPart(knownGaps, c.stderr)
	if err = append(export, part).write(ctx, mirror, c.exportFile, c.stderr); err != nil {
		return nil, err
	}
	return part.gaps, nil
}

// strandedGaps returns the gaps that the source of a plan has in the topics that are not rebuilt.
func strandedGaps(ctx context.Context, mirror *client.Client, plan *cutover.Plan) ([]routed[gaps.Gap], error) {
	rebuilt := plan.RebuiltTopics()
	continuing := slices.DeleteFunc(slices.Clone(plan.Topics), func(name string) bool { return rebuilt[name] })
	undecided := plan.RebuildsAll() && len(plan.Decisions) < len(plan.Topics)
	if undecided || len(continuing) == 0 || plan.Kind == cutover.Undo { // an undo mirrors those records
		return nil, nil
	}

	directions := []route.ID{mirror.RouteID()}
	// A failback hands the gaps to the opposite direction, and --rebuild also selects the topics of an earlier failback.
	if plan.State != planstate.Planned || plan.Rebuild {
		list, err := selectedRoutes(ctx, mirror.ForRoute(mirror.Route))
		if err != nil {
			return nil, err
		}
		if len(list.Routes) == 1 && !list.Routes[0].HasOpposite { // a round trip has removed the direction of the plan
			directions = nil
		}
		addUnlistedDirections(&list) // a direction is not listed if its source lacks all its topics
		directions = append(directions, directionsOf(&list)...)
		directions = slices.Compact(slices.SortedFunc(slices.Values(directions), route.ID.Compare))
	}

	tails := map[route.Partition]route.Offset{}
	for _, p := range plan.Partitions {
		if p.Missing != p.InGaps { // otherwise a gap at these offsets belongs to an earlier topic with this name
			tails[route.Partition{Topic: p.Topic, Partition: p.Partition}] = p.SourceOffset
		}
	}

	return readGaps(ctx, mirror, directions, func(g *gaps.Gap) bool {
		// The tail of this cutover is included although it is accepted, so that a repeated command writes the same file.
		start, known := tails[route.Partition{Topic: g.ClusterTopic, Partition: g.Partition}]
		tail := g.Kind == offsets.GapStranded && known && g.To > start
		// The tail of a topic that no longer exists is never read.
		lost := g.To < 0 && slices.ContainsFunc(plan.Warnings, func(f finding.Finding) bool {
			return f.Code == status.TopicMissing && slices.Contains(f.Subjects, g.ClusterTopic)
		})
		ofPlan := g.Cluster == plan.Source && slices.Contains(continuing, g.ClusterTopic)
		return ofPlan && (g.Accepted.IsZero() || tail) && !lost
	})
}
