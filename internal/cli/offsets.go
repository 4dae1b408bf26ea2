package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/status"
)

// exportVersion is the format version of the files that `offsets export` writes and `offsets import` reads.
const exportVersion = 1

// exportFile is the content of a file of exported offsets.
type exportFile struct {
	Version int               `json:"v"`
	Route   string            `json:"route"`
	Time    time.Time         `json:"time"`
	Offsets []committedOffset `json:"offsets"`
	// Incomplete is the reason why the file lacks offsets, or is empty.
	Incomplete string `json:"incomplete,omitempty"`
}

// committedOffset is the source offset in a partition's checkpoint, which is the next offset to copy.
type committedOffset struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    route.Offset `json:"offset"`

	// TopicID is the ID of the source topic that Offset refers to. It is optional.
	TopicID string `json:"source_topic_id,omitempty"`
}

func (p committedOffset) id() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

func newOffsets() *cobra.Command {
	return group("offsets", "Export, import and translate committed offsets",
		newOffsetsExport(), newOffsetsImport(), newOffsetsTranslate())
}

func newOffsetsExport() *cobra.Command {
	var (
		topics topicPatterns
		file   outputFile
	)
	return mutation{
		use:   "export",
		short: "Export the committed offsets as JSON, for use with offsets import",
		flags: func(cmd *cobra.Command) {
			topics.flag(cmd.Flags())
			file.flag(cmd)
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			directions, err := directionClients(ctx, c)
			if err != nil {
				return "", err
			}
			missing := checkState(ctx, directions) // first, because a restore may finish while the partitions are listed
			saved, unknown, err := export(ctx, directions, &topics)
			if err != nil {
				return "", err
			}
			if unknown > 0 && missing == nil {
				missing = fmt.Errorf("the committed offset is unknown for %s; `causeway partitions list` shows why, "+
					"and --topics selects other topics", human.Plural(unknown, "partition"))
			}
			if missing != nil {
				saved.Incomplete = missing.Error()
			}

			text, err := json.MarshalIndent(saved, "", "  ")
			if err != nil {
				return "", fmt.Errorf("failed to encode the offsets: %w", err)
			}
			summary := human.Plural(len(saved.Offsets), "offset") + " written"
			if missing != nil {
				done, err := file.partial().write(text, summary)
				return "", incompleteError("export", missing, done, err)
			}
			return file.write(text, summary)
		},
	}.command()
}

// checkState returns an error if the route may have more partitions than it lists, for example during a restore. The
// leader decides that for backups. A process without a controller has no such endpoint, but marks a partial view.
func checkState(ctx context.Context, directions []*client.Client) error {
	for _, c := range directions {
		if err := c.Get(ctx, "/api/v1/backup", nil, new(json.RawMessage)); err != nil && !client.IsNotFound(err) {
			return err
		}
	}
	return nil
}

// directionClients returns a client for each direction of the selected route that has topics.
func directionClients(ctx context.Context, c *client.Client) (directions []*client.Client, err error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, id := range directionsOf(&list) {
		directions = append(directions, c.ForDirection(id))
	}
	return directions, nil
}

func partitionsOfAll(ctx context.Context, directions []*client.Client) (all []status.Partition, err error) {
	for _, c := range directions {
		parts, err := partitionsOf(ctx, c, "")
		if err != nil {
			return nil, err
		}
		all = append(all, parts...)
	}
	return all, nil
}

// export returns the committed offsets, and the number of partitions that have none.
func export(
	ctx context.Context, directions []*client.Client, topics *topicPatterns,
) (saved exportFile, unknown int, err error) {
	parts, err := partitionsOfAll(ctx, directions)
	if err != nil {
		return saved, 0, err
	}
	// An import would leave out the other partitions without an error.
	if slices.ContainsFunc(directions, (*client.Client).Partial) {
		return saved, 0, errors.New("no offsets were exported: " + partialView)
	}

	saved = exportFile{
		Version: exportVersion,
		Route:   directions[0].Route,
		Time:    time.Now().UTC().Truncate(time.Second),
		Offsets: []committedOffset{},
	}

	names := make([]string, len(parts))
	for i := range parts {
		p := &parts[i]
		names[i] = p.Topic
		switch {
		case !topics.selects(p.Topic):
		case p.Committed >= 0:
			saved.Offsets = append(saved.Offsets, exportEntry(p))
		default:
			unknown++
		}
	}
	return saved, unknown, topics.requireMatches(names)
}

func newOffsetsImport() *cobra.Command {
	return mutation{
		use:          "import FILE",
		severalLines: true,
		short:        "Reset partitions to the offsets in an exported file",
		warning:      resetWarning,
		do: func(ctx context.Context, mirror *client.Client, args []string) (string, error) {
			saved, err := readExportFile(args[0])
			if err != nil {
				return "", err
			}
			directions, err := directionClients(ctx, mirror)
			if err != nil {
				return "", err
			}
			parts, err := partitionsOfAll(ctx, directions)
			if err != nil {
				return "", err
			}
			if err := checkTopicIDs(saved.Offsets, parts); err != nil {
				return "", fmt.Errorf("%s was not imported: %w", args[0], err)
			}
			if err := resetAll(ctx, mirror, saved.Offsets); err != nil {
				return "", fmt.Errorf("failed to import some of the %s: %w",
					human.Plural(len(saved.Offsets), "offset"), err)
			}
			done := fmt.Sprintf("%s: %s reset", args[0], human.Plural(len(saved.Offsets), "partition"))
			return strings.Join(append([]string{done}, importWarnings(saved.Offsets, parts)...), "\n"), nil
		},
	}.command()
}

// resetAll resets each partition, and continues if the API rejects a reset. The error lists each distinct reason once,
// with the affected partitions.
func resetAll(ctx context.Context, c *client.Client, entries []committedOffset) error {
	var reasons []string // in order of first occurrence
	partitionsByReason := map[string][]string{}
	for _, p := range entries {
		body := map[string]any{"to": p.Offset}
		err := c.Send(ctx, http.MethodPost, partitionPath(p.id(), "reset"), body, nil)
		if err == nil {
			continue
		}
		reason := err.Error()
		if len(partitionsByReason[reason]) == 0 {
			reasons = append(reasons, reason)
		}
		partitionsByReason[reason] = append(partitionsByReason[reason], p.id().String())
		if _, rejected := errors.AsType[*client.Error](err); !rejected {
			break // the API is unreachable, so the remaining requests would fail too
		}
	}

	var errs []error
	for _, reason := range reasons {
		errs = append(errs, fmt.Errorf("%s: %s", strings.Join(partitionsByReason[reason], ", "), reason))
	}
	return errors.Join(errs...)
}

// readExportFile reads a file of exported offsets and reports all invalid entries.
func readExportFile(file string) (exportFile, error) {
	var saved exportFile
	text, err := os.ReadFile(file)
	if err != nil {
		return saved, config.Unreadable("FILE", file, err)
	}
	if err = json.Unmarshal(text, &saved); err != nil {
		return saved, config.InvalidValue("FILE", file, "is not a valid offsets file: "+err.Error())
	}
	if saved.Version != exportVersion {
		return saved, config.InvalidValue("FILE", file, fmt.Sprintf("v: %d: must be %d", saved.Version, exportVersion))
	}

	var errs []error
	for _, p := range saved.Offsets {
		if p.Topic == "" || p.Partition < 0 || p.Offset < 0 {
			errs = append(errs,
				config.InvalidValue("FILE", file,
					fmt.Sprintf("%s: offset %d: the topic must be set, and the partition and offset must be 0 or more",
						p.id(), p.Offset)))
		}
	}
	return saved, errors.Join(errs...)
}

// exportEntry returns the entry of a partition in an exported file.
func exportEntry(p *status.Partition) committedOffset {
	saved := committedOffset{Topic: p.Topic, Partition: p.Partition, Offset: p.Committed}
	// Export the source topic ID only if the partition has started mirroring. Before that, the topic ID from the API
	// may not match the checkpoint, because the topic may have been recreated.
	if p.Acked >= 0 {
		saved.TopicID = p.SourceTopicID.String()
	}
	return saved
}

// checkTopicIDs rejects offsets that were exported before their source topic was recreated. Importing such an offset
// would skip the first records of the new topic.
func checkTopicIDs(entries []committedOffset, parts []status.Partition) error {
	exportedIDs := map[string]string{}
	for _, p := range entries {
		if p.TopicID != "" {
			exportedIDs[p.Topic] = p.TopicID
		}
	}

	var errs []error
	for i := range parts {
		p := &parts[i]
		if id := exportedIDs[p.Topic]; id != "" && p.SourceTopicID.String() != "" && p.SourceTopicID.String() != id {
			errs = append(errs,
				fmt.Errorf("source topic %s has the ID %s, but the file has source_topic_id %s: the topic was "+
					"recreated or is on another cluster; remove the topic's entries from the file", p.Topic,
					p.SourceTopicID.String(), id))
			delete(exportedIDs, p.Topic)
		}
	}
	return errors.Join(errs...)
}

// importWarnings warns if an import moves a partition's offset backward. It also warns if the topic ID in the file
// could not be checked. It takes the state of the partitions before the import.
func importWarnings(entries []committedOffset, parts []status.Partition) (warnings []string) {
	copied := map[route.Partition]route.Offset{}
	comparedOrWarned := map[string]bool{}
	for i := range parts {
		p := &parts[i]
		copied[route.Partition{Topic: p.Topic, Partition: p.Partition}] = max(p.Acked, p.Committed)
		comparedOrWarned[p.Topic] = comparedOrWarned[p.Topic] || p.SourceTopicID.String() != ""
	}

	for _, p := range entries {
		if was := copied[p.id()]; was > p.Offset {
			warnings = append(warnings,
				fmt.Sprintf("warning: %s was rewound from offset %d to %d, which copies at least %s again",
					p.id(), was, p.Offset, human.Plural(was-p.Offset, "offset")))
		}
		if p.TopicID != "" && !comparedOrWarned[p.Topic] {
			comparedOrWarned[p.Topic] = true
			warnings = append(warnings,
				"warning: the ID of source topic "+p.Topic+" is unknown and was not compared with the file")
		}
	}
	return warnings
}

// translation holds the flags of `offsets translate`.
type translation struct {
	out    output
	topic  string
	part   int32
	offset int64
	group  string
}

func newOffsetsTranslate() *cobra.Command {
	var t translation
	cmd := &cobra.Command{
		Use:   "translate",
		Short: "Translate a source offset or a consumer group's offsets to target offsets",
		Args:  groupOrOffset,
	}
	withClient(cmd, func(ctx context.Context, c *client.Client, _ []string) error { return t.run(ctx, c, cmd) })
	t.out.flag(coversAllRoutes(cmd))
	cmd.Flags().StringVar(&t.topic, "topic", "", "`NAME` of the topic")
	cmd.Flags().Func("partition", "`NUMBER` of the partition", number(&t.part, 0))
	cmd.Flags().Int64Var(&t.offset, "offset", 0, "source `OFFSET` that the consumer would read next")
	cmd.Flags().StringVar(&t.group, "group", "", "consumer `GROUP` on the source whose committed offsets are translated")
	return cmd
}

// groupOrOffset requires either --group, or --topic and --offset.
func groupOrOffset(cmd *cobra.Command, args []string) error {
	errs := []error{argsFromUsage(cmd, args)}
	changed := cmd.Flags().Changed
	switch {
	case changed("group"):
		for _, name := range []string{"topic", "partition", "offset"} {
			if changed(name) {
				errs = append(errs, fmt.Errorf("--%s: cannot be used with --group", name))
			}
		}
	case !changed("topic") && !changed("offset"):
		errs = append(errs, errors.New("either --group, or --topic and --offset, is required"))
	default:
		return requireFlags(argsFromUsage, "topic", "offset")(cmd, args)
	}
	return errors.Join(errs...)
}

func (t *translation) run(ctx context.Context, c *client.Client, cmd *cobra.Command) error {
	q := url.Values{}
	if t.group != "" {
		q.Set("group", t.group)
	} else {
		q.Set("topic", t.topic)
		q.Set("partition", strconv.Itoa(int(t.part)))
		q.Set("offset", strconv.FormatInt(t.offset, 10))
	}

	found, err := readRoutes(ctx, c, func(c *client.Client) ([]route.Translation, error) {
		return client.All[route.Translation](ctx, c.Waiting(logScanTimeout), "/api/v1/offsets/translate", q)
	})
	if err != nil {
		return err
	}
	if err = found.print(cmd, t.out, translationRows); err != nil {
		return err
	}

	untranslated := func(one routed[route.Translation]) bool { return one.item.TargetOffset < 0 }
	switch {
	case t.group != "" && len(found.warnings) > 0:
		return errors.New("the result is partial, so the group may have offsets in other partitions; " +
			"set --api to a controller")
	case len(found.items) == 0: // Kafka returns the same response for an unknown group and a group without offsets
		return config.InvalidValue("--group", t.group, "has no committed offsets in any mirrored partition")
	case slices.ContainsFunc(found.items, untranslated):
		return &exitError{exitFailure, nil} // the table already shows the reason
	}
	return nil
}

func translationRows(t *table, all []routed[route.Translation]) {
	t.row("ROUTE", "SOURCE", "OFFSET", "TARGET", "OFFSET", "RESULT")
	for i := range all {
		one := &all[i].item
		t.row(all[i].route, fmt.Sprintf("%s-%d", one.Topic, one.Partition), countText(one.Offset),
			fmt.Sprintf("%s-%d", one.TargetTopic, one.TargetPartition), countText(one.TargetOffset), accuracy(one))
	}
}

// accuracy describes how exact a translation is, or why it failed.
func accuracy(t *route.Translation) string {
	switch {
	case t.Exact:
		return "exact"
	case t.TargetOffset < 0:
		return t.Reason
	case t.Reason != "":
		return "lower bound: " + t.Reason
	default:
		return "lower bound"
	}
}
