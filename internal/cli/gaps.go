package cli

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/boundary"
	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/controller/cutover/planstate"
	"github.com/causeway-mirror/causeway/controller/gaps"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/offsets"
)

// gapSelection holds the flags that select known gaps.
type gapSelection struct {
	topics   topicPatterns
	accepted bool // the accepted gaps are included
}

func (s *gapSelection) selects(g *gaps.Gap) bool {
	return (s.accepted || g.Accepted.IsZero()) && (s.topics.selects(g.Topic) || s.topics.selects(g.ClusterTopic))
}

// read returns the selected gaps of one route.
func (s *gapSelection) read(ctx context.Context, c *client.Client) ([]routed[gaps.Gap], error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return nil, err
	}
	knownGaps, err := readGaps(ctx, c, directionsOf(&list), func(*gaps.Gap) bool { return true })
	if err == nil {
		err = s.checkPatterns(ctx, c, knownGaps)
	}
	return slices.DeleteFunc(knownGaps, func(g routed[gaps.Gap]) bool { return !s.selects(&g.item) }), err
}

// checkPatterns rejects a mistyped pattern, because an empty result would suggest that the topic has no gaps.
func (s *gapSelection) checkPatterns(ctx context.Context, c *client.Client, knownGaps []routed[gaps.Gap]) error {
	var topics []string
	for i := range knownGaps {
		topics = append(topics, knownGaps[i].item.Topic, knownGaps[i].item.ClusterTopic)
	}
	return s.topics.requireKnown(ctx, c, topics, "topics", "promotions")
}

// readGaps returns the selected gaps of some directions, each with its direction.
func readGaps(
	ctx context.Context, c *client.Client, directions []route.ID, selected func(*gaps.Gap) bool,
) (all []routed[gaps.Gap], err error) {
	for _, direction := range directions {
		knownGaps, err := c.ForDirection(direction).Gaps(ctx)
		if err != nil {
			return nil, fmt.Errorf("failed to list the known gaps: %w", err)
		}
		all = append(all, withRoute(routed[gaps.Gap]{id: direction}, slices.DeleteFunc(knownGaps, func(g gaps.Gap) bool {
			return !selected(&g)
		}))...)
	}
	return all, nil
}

func newGaps(stderr io.Writer) *cobra.Command {
	s := gapSelection{accepted: true}
	list := routeQuery[gaps.Gap]{
		use:   "list",
		short: "List the known gaps, including the accepted ones",
		table: gapRows,
		flags: s.topics.flag,
		check: s.checkPatterns,
		get: func(ctx context.Context, c *client.Client, _ []string) ([]gaps.Gap, error) {
			knownGaps, err := c.Gaps(ctx)
			return slices.DeleteFunc(knownGaps, func(g gaps.Gap) bool { return !s.selects(&g) }), err
		},
	}
	return group("gaps", "List, export and accept the ranges of records that only one cluster has",
		list.command(), newGapsExport(stderr), newGapsAccept(stderr))
}

func gapRows(out *table, knownGaps []routed[gaps.Gap]) {
	if len(knownGaps) == 0 {
		out.row("No known gap was found.")
		return
	}
	out.row("ROUTE", "CLUSTER", "PARTITION", "KIND", "FIRST", "LAST", "OFFSETS", "ACCEPTED")
	for i := range knownGaps {
		g := &knownGaps[i].item
		last := "unknown"
		count := "unknown"
		accepted := "no"
		if g.To >= 0 {
			last = human.Count(g.To - 1)
			count = human.Count(g.To - g.From)
			if g.Inexact {
				count = "at most " + count
			}
		}
		if !g.Accepted.IsZero() {
			accepted = g.Accepted.Local().Format(time.DateTime)
		}
		out.row(knownGaps[i].route, g.Cluster, gapPartition(g), string(g.Kind), human.Count(g.From), last, count, accepted)
	}
}

func gapPartition(g *gaps.Gap) string { return fmt.Sprintf("%s-%d", g.ClusterTopic, g.Partition) }

func newGapsExport(stderr io.Writer) *cobra.Command {
	var s gapSelection
	return mutation{
		use:   "export FILE",
		short: "Write the records of the known gaps to a file, as JSON lines",
		flags: func(cmd *cobra.Command) {
			s.topics.flag(cmd.Flags())
			cmd.Flags().BoolVar(&s.accepted, "all", false, "also export the gaps that are accepted")
		},
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			if err := checkWritable("FILE", args[0]); err != nil {
				return "", err
			}
			knownGaps, err := s.read(ctx, c)
			if err != nil {
				return "", err
			}
			part := gapsPart(knownGaps, stderr)
			if err = (recordExport{part}).write(ctx, c, args[0], stderr); err != nil {
				return "", err
			}
			return human.Plural(len(part.gaps), "gap") + " exported", nil
		},
	}.command()
}

func newGapsAccept(stderr io.Writer) *cobra.Command {
	var s gapSelection
	var confirm prompt
	return mutation{
		use:   "accept",
		short: "Accept that the records of the known gaps are not mirrored",
		flags: func(cmd *cobra.Command) {
			s.topics.flag(cmd.Flags())
			confirm.register(cmd)
		},
		do: func(ctx context.Context, apiClient *client.Client, _ []string) (string, error) {
			knownGaps, err := s.read(ctx, apiClient)
			count := human.Plural(len(knownGaps), "gap")
			if err != nil || len(knownGaps) == 0 {
				return count + " accepted", err
			}
			t := newTable(stderr)
			routeResults[gaps.Gap]{items: knownGaps}.rows(t, gapRows)
			t.blocks[0].drop("ACCEPTED") // it would still say "no"
			_ = t.flush()                // a failed write to stderr cannot be reported
			if err = unknownEnds(knownGaps); err != nil {
				scope := cmdline.Scope{Topics: topicsWithUnknownEnds(knownGaps), Route: apiClient.Route}
				return "", fmt.Errorf("%w; nothing was accepted. If the cluster is lost for good, run %s. %s",
					err, route.CommandLine(apiClient.Route, "cutovers retire"),
					scope.Complete("If it was replaced, run `causeway failback --rebuild --topics TOPIC --route ROUTE`"))
			}
			if !confirm.yes {
				if err = confirm.ask(ctx, stderr, "Accept "+count+"?"); err != nil {
					return "", err
				}
			}
			return count + " accepted", acceptGaps(ctx, apiClient, knownGaps)
		},
	}.command()
}

// unknownEnds returns an error if the end of a gap is unknown.
func unknownEnds(knownGaps []routed[gaps.Gap]) error {
	var names []string
	for i := range knownGaps {
		if g := &knownGaps[i].item; g.To < 0 {
			names = append(names, gapPartition(g)+" on "+g.Cluster)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the log end offset on the old source cannot be read for %s", human.FirstNames(names))
}

func topicsWithUnknownEnds(knownGaps []routed[gaps.Gap]) (topics []string) {
	for i := range knownGaps {
		if g := &knownGaps[i].item; g.To < 0 {
			topics = append(topics, g.ClusterTopic)
		}
	}
	return topics
}

// acceptGaps accepts exactly the given ranges, although a stranded tail may have grown since they were listed.
func acceptGaps(ctx context.Context, c *client.Client, knownGaps []routed[gaps.Gap]) error {
	byDirection := map[route.ID][]gaps.Gap{}
	for i := range knownGaps {
		if g := &knownGaps[i]; g.item.Accepted.IsZero() {
			byDirection[g.id] = append(byDirection[g.id], g.item)
		}
	}
	for direction, own := range byDirection {
		if err := c.ForDirection(direction).AcceptGaps(ctx, own); err != nil {
			return fmt.Errorf("failed to accept the known gaps: %w", err)
		}
	}
	return nil
}

// gapsPart returns the export of those gaps that have had records.
func gapsPart(knownGaps []routed[gaps.Gap], messages io.Writer) exportPart {
	knownGaps = slices.DeleteFunc(knownGaps, func(one routed[gaps.Gap]) bool {
		g := &one.item
		if g.Kind == offsets.GapTruncated {
			fmt.Fprintf(messages,
				"%s: offsets %d to %d are not exported, because %s deleted them before they were mirrored\n",
				gapPartition(g), g.From, g.To-1, g.Cluster)
		}
		return g.Kind == offsets.GapTruncated
	})

	check := func(read exportCounts) error {
		if read.compacted > 0 {
			fmt.Fprintf(messages, "compaction has removed %s of the gaps; their keys have newer records, or were deleted\n",
				human.Plural(read.compacted, "offset"))
		}
		incomplete := unknownEnds(knownGaps)
		if read.deleted > 0 {
			incomplete = errors.Join(incomplete,
				fmt.Errorf("the cluster has already deleted %s of the gaps", human.Plural(read.deleted, "offset")))
		}
		return incomplete
	}
	return exportPart{knownGaps, check}
}

// uniqueRecordsReadable reports whether a plan lists all records that it would delete, and has deleted none yet. If not,
// the error is nil only if the command needs no export.
func uniqueRecordsReadable(plan *cutover.Plan, path string, messages io.Writer) (bool, error) {
	_, err := os.Stat(path)
	fileExists := err == nil
	switch {
	case plan.State != planstate.Planned && fileExists: // the operator has repeated the command
		fmt.Fprintf(messages, "%s: the rebuild has started already, so the existing file was kept\n", path)
		return false, nil
	case plan.State != planstate.Planned && len(plan.UniqueRecords) == 0:
		return true, nil
	case plan.State == planstate.Done:
		fmt.Fprintf(messages, "%s was not written, because the rebuild %s is done already\n", path, plan.ID)
		return false, nil
	case plan.State != planstate.Planned:
		return false, fmt.Errorf("%s was not written, because the rebuild %s has started already", path, plan.ID)
	case !plan.Compared && len(plan.Blockers) > 0: // the caller reports them
		return false, nil
	case !plan.Compared:
		printFindings(messages, "warning", plan.Warnings)
		return false, fmt.Errorf("%s was not written, because some topics could not be compared", path)
	}
	return true, nil
}

// uniqueRecordsPart returns the export of the records that the dry run of a rebuild has listed.
func uniqueRecordsPart(direction route.ID, plan *cutover.Plan, messages io.Writer) exportPart {
	var ranges []routed[gaps.Gap]
	for i := range plan.UniqueRecords {
		r := &plan.UniqueRecords[i]
		gap := gaps.Gap{
			Gap:          r.Gap(),
			Topic:        r.Topic,
			Cluster:      plan.Standby(),
			ClusterTopic: r.Topic,
			Code:         status.StrandedRecords,
		}
		ranges = append(ranges, routed[gaps.Gap]{id: direction, item: gap})
	}

	// The ranges come from the present logs. The log cleaner may have removed superseded records since the listing.
	check := func(read exportCounts) error {
		listed := countUnique(plan)
		if read.records < listed && (read.deleted > 0 || read.records+read.compacted < listed) {
			return fmt.Errorf("%s had %s a moment ago, but has deleted some of them",
				plan.Standby(), human.Plural(listed, "record"))
		}
		if read.records > listed {
			fmt.Fprintf(messages, "the export also has %s that the rebuild does not lose, because they lie between the others\n",
				human.Plural(read.records-listed, "record"))
		}
		return nil
	}
	return exportPart{ranges, check}
}

func countUnique(plan *cutover.Plan) (records int64) {
	for i := range plan.UniqueRecords {
		records += plan.UniqueRecords[i].Records
	}
	return records
}

// recordExport is the content of an export file, which has one JSON object for each record.
type recordExport []exportPart

// exportPart holds ranges of one kind.
type exportPart struct {
	gaps []routed[gaps.Gap]
	// check returns why the export of the ranges is incomplete.
	check func(exportCounts) error
}

// exportCounts is the sum of some boundary.GapPage.
type exportCounts struct{ records, deleted, compacted int64 }

// write writes the records to a file, which appears only after all pages have been read. An incomplete export is an
// error, and never replaces a file.
func (e recordExport) write(ctx context.Context, c *client.Client, path string, messages io.Writer) error {
	file, err := createBeside(path)
	if err != nil {
		return writeError("export file", path, err)
	}
	defer func() { _ = os.Remove(file.Name()) }() // fails after the rename
	buffer := bufio.NewWriter(file)
	var records int64
	var incomplete error
	for _, part := range e {
		var read exportCounts
		if read, err = copyGaps(ctx, c, part.gaps, json.NewEncoder(buffer)); err != nil {
			break
		}
		records += read.records
		incomplete = errors.Join(incomplete, part.check(read))
	}
	// The file is closed after an error too. It gets its final name only if all steps have succeeded.
	if err = errors.Join(err, buffer.Flush(), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("failed to export the records to %s; run the command again: %w", path, err)
	}

	// An earlier export may have the only copy of records that have been deleted or accepted since.
	existing, err := os.Stat(path)
	switch {
	case incomplete != nil && err == nil:
		return fmt.Errorf("the export is incomplete: %w; the existing file %s was kept, so choose another file name",
			incomplete, path)
	case incomplete != nil:
		incomplete = fmt.Errorf("the export is incomplete: %w", incomplete)
	case records == 0 && err == nil && existing.Size() > 0:
		fmt.Fprintf(messages, "%s: there are no records to export, so the existing file was kept\n", path)
		return nil
	case err == nil && !hasAllLines(file.Name(), path):
		return fmt.Errorf("the existing file %s has records that this export lacks, so it was kept; choose another file name",
			path)
	}

	// A rebuild deletes the records next, so the new name must survive a crash of this machine.
	if err = program.RenameDurably(file.Name(), path); err != nil {
		return writeError("export file", path, err)
	}
	fmt.Fprintf(messages, "%s: %s written\n", path, human.Plural(records, "record"))
	return incomplete
}

// hasAllLines reports whether a file is known to have every line of an older file.
func hasAllLines(path, older string) bool {
	lacking := map[[sha256.Size]byte]bool{}
	err := eachLine(older, func(line []byte) { lacking[sha256.Sum256(line)] = true })
	return err == nil && eachLine(path, func(line []byte) {
		delete(lacking, sha256.Sum256(line))
	}) == nil && len(lacking) == 0
}

func eachLine(path string, do func(line []byte)) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // the file was only read
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, math.MaxInt)
	for lines.Scan() {
		do(lines.Bytes())
	}
	return lines.Err()
}

// copyGaps writes the records of gaps.
func copyGaps(
	ctx context.Context, apiClient *client.Client, knownGaps []routed[gaps.Gap], to *json.Encoder,
) (read exportCounts, err error) {
	write := func(page boundary.GapPage) error {
		read.records += int64(len(page.Records))
		read.deleted += page.Deleted
		read.compacted += page.Compacted
		for i := range page.Records {
			if err := to.Encode(&page.Records[i]); err != nil {
				return err
			}
		}
		return nil
	}

	for i := range knownGaps {
		if g := &knownGaps[i].item; g.To >= 0 {
			if err = apiClient.ForDirection(knownGaps[i].id).GapRecords(ctx, *g, write); err != nil {
				return read, fmt.Errorf("partition %s on %s: %w", gapPartition(g), g.Cluster, err)
			}
		}
	}
	return read, nil
}
