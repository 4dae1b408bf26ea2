package cli

import (
	"io"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/finding"
	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/status"
)

func detailsFlag(set *pflag.FlagSet, details *bool) {
	set.BoolVar(details, "details", false, "also print every partition and group, the steps of a cutover, and the reasons")
}

// wantsReasons reports whether a command prints its findings in full. A script that asks for JSON gets everything.
func wantsReasons(cmd *cobra.Command) bool {
	details := cmd.Flag("details")
	format := cmd.Flag("output")
	return details != nil && details.Value.String() == "true" || format != nil && format.Value.String() != "table"
}

// summaryLines returns a summary as text. seeAll says how to see the details, or is empty if they have been printed. They
// then replace the exceptions.
func summaryLines(of *status.Summary, seeAll string) []string {
	shown := *of
	if seeAll == "" {
		shown.Exceptions = nil
		shown.Omitted = ""
	} else {
		shown.Next = append(slices.Clip(shown.Next), status.NextStep{Label: "All details", Command: seeAll})
	}
	return summary.Lines(&shown)
}

const addDetails = "add --details"

func (t *table) lines(lines []string) {
	for _, line := range lines {
		t.row(line)
	}
}

// routeSummary is the text about one of several routes.
type routeSummary struct {
	lines []string // nil if the brief form says all that matters
	brief string
}

// routeSummaryRows prints the summaries that fit on two screens in full, and gives the other routes one line each.
func routeSummaryRows(out *table, routes []routeSummary) {
	const maxLines, maxBrief = 40, 15
	var brief []string
	used := 0
	for _, one := range routes {
		if one.lines == nil || used > 0 && used+summary.Height(one.lines) > maxLines {
			brief = append(brief, one.brief)
			continue
		}
		if used > 0 {
			out.row("")
		}
		out.lines(one.lines)
		used += summary.Height(one.lines) + 1
	}
	if len(brief) == 0 {
		return
	}

	if used > 0 {
		out.row("")
	}
	shown := min(len(brief), maxBrief)
	if used > maxLines {
		shown = min(shown, 2)
	}
	out.lines(brief[:shown])
	if shown < len(brief) {
		out.row("Not shown: " + human.Plural(len(brief)-shown, "more route") + ". `causeway routes list` lists all.")
	}
	out.row("For the summary of one route, add --route NAME.")
}

// printBlockers prints the blockers of a refusal. The error of the command is its headline.
func printBlockers(stderr io.Writer, blockers []finding.Finding, reasons bool, clusters summary.Context) {
	if reasons {
		printFindings(stderr, "blocker", blockers)
		return
	}

	refusal := summary.OfRefusal(blockers, clusters)
	refusal.Headline = ""
	if refusal.Omitted != "" {
		refusal.Omitted += " Add --details to see everything."
	}
	out := newTable(stderr)
	out.lines(summary.Lines(refusal))
	_ = out.flush() // a failed write to stderr cannot be reported
}
