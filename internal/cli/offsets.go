package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// exportVersion is the version of an exported file that this code writes and reads.
const exportVersion = 1

// exported is a file of positions.
type exported struct {
	Version int        `json:"v"`
	Route   string     `json:"route"`
	Time    time.Time  `json:"time"`
	Offsets []position `json:"offsets"`
}

// position is the next source offset of a partition to be copied, as it is stored.
type position struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    route.Offset `json:"offset"`

	// TopicID is the ID of the source topic that Offset refers to. It is optional.
	TopicID string `json:"source_topic_id,omitempty"`

	end route.Offset // the log end offset of the source, for the table
}

func (p position) of() route.Partition {
	return route.Partition{Topic: p.Topic, Partition: p.Partition}
}

func newOffsets(stdout io.Writer) *cobra.Command {
	return group("offsets", "Show, save and set the stored positions of partitions, and find offsets on the target", newOffsetsShow(stdout), newOffsetsExport(stdout), newOffsetsImport(stdout), newOffsetsTranslate(stdout))
}

func newOffsetsShow(stdout io.Writer) *cobra.Command {
	var topic string
	return query[[]position]{
		use: "show", short: "Show the stored positions, and how far they are from the end",
		flags: func(set *pflag.FlagSet) { set.StringVar(&topic, "topic", "", "only those of this topic") },
		get: func(ctx context.Context, c *client.Client, _ []string) ([]position, error) {
			parts, err := partitionsOf(ctx, c, topic, url.Values{})
			shown := make([]position, len(parts))
			for i := range parts {
				p := &parts[i]
				shown[i] = position{Topic: p.Topic, Partition: p.Partition, Offset: p.Committed, end: p.SourceEnd}
			}
			return shown, err
		},
		table: func(t *table, shown []position) {
			t.row("PARTITION", "STORED", "END")
			for _, p := range shown {
				t.row(p.of().String(), human.Count(p.Offset), human.Count(p.end))
			}
		},
	}.command(stdout)
}

func newOffsetsExport(stdout io.Writer) *cobra.Command {
	var (
		topic string
		file  outputFile
	)
	return verb{
		use: "export", short: "Write the stored positions into a file that import reads", args: asUsed,
		flags: func(cmd *cobra.Command) {
			cmd.Flags().StringVar(&topic, "topic", "", "only those of this topic")
			file.flag(cmd)
		},
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			saved, unknown, err := export(ctx, c, topic)
			if err != nil {
				return "", err
			}
			text, err := json.MarshalIndent(saved, "", "  ")
			if err != nil {
				return "", fmt.Errorf("encode offsets: %w", err)
			}
			summary := human.Plural(len(saved.Offsets), "position") + " written"
			if unknown > 0 {
				summary += fmt.Sprintf("; of %s none is stored", human.Plural(unknown, "partition"))
			}
			return file.write(text, summary)
		},
	}.command(stdout)
}

// export asks for what is stored, and counts the partitions of which nothing is.
func export(ctx context.Context, c *client.Client, topic string) (saved exported, unknown int, err error) {
	var status api.Status
	if err = c.Get(ctx, "/api/v1/status", nil, &status); err != nil {
		return saved, 0, err
	}
	parts, err := partitionsOf(ctx, c, topic, url.Values{})
	if err != nil {
		return saved, 0, err
	}
	saved = exported{Version: exportVersion, Route: status.Route.Name, Time: time.Now().UTC().Truncate(time.Second), Offsets: []position{}}
	for i := range parts {
		if p := &parts[i]; p.Committed >= 0 {
			saved.Offsets = append(saved.Offsets, exportedPosition(p))
		} else {
			unknown++
		}
	}
	return saved, unknown, nil
}

func newOffsetsImport(stdout io.Writer) *cobra.Command {
	return verb{
		use: "import FILE", short: "Reset each partition of an exported file to its position in it", args: asUsed,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			saved, err := readExported(args[0])
			if err != nil {
				return "", err
			}
			parts, err := partitionsOf(ctx, c, "", url.Values{})
			if err != nil {
				return "", err
			}
			if err := checkTopicIDs(saved.Offsets, parts); err != nil {
				return "", fmt.Errorf("%s was not imported: %w", args[0], err)
			}
			if err := resetAll(ctx, c, saved.Offsets); err != nil {
				return "", fmt.Errorf("not all of %s is imported: %w", human.Plural(len(saved.Offsets), "position"), err)
			}
			done := fmt.Sprintf("%s: %s reset", args[0], human.Plural(len(saved.Offsets), "partition"))
			return strings.Join(append([]string{done}, importWarnings(saved.Offsets, parts)...), "\n"), nil
		},
	}.command(stdout)
}

// resetAll asks for every reset that is not refused, and names each reason once, with the partitions that have it.
func resetAll(ctx context.Context, c *client.Client, positions []position) error {
	var reasons []string // in the order in which they came
	of := map[string][]string{}
	for _, p := range positions {
		body := map[string]any{"to": p.Offset}
		err := c.Send(ctx, http.MethodPost, partitionPath(p.of(), "reset"), body, nil)
		if err == nil {
			continue
		}
		reason := err.Error()
		if len(of[reason]) == 0 {
			reasons = append(reasons, reason)
		}
		of[reason] = append(of[reason], p.of().String())
		if _, refused := errors.AsType[*client.Error](err); !refused {
			break // the others would not get through either
		}
	}
	var errs []error
	for _, reason := range reasons {
		errs = append(errs, fmt.Errorf("%s: %s", strings.Join(of[reason], ", "), reason))
	}
	return errors.Join(errs...)
}

// readExported reads a file, and finds everything in it that cannot be meant.
func readExported(file string) (exported, error) {
	var saved exported
	text, err := os.ReadFile(file)
	if err != nil {
		return saved, config.Unreadable("FILE", file, err)
	}
	if err = json.Unmarshal(text, &saved); err != nil {
		return saved, config.Fault("FILE", file, "holds no positions: "+err.Error())
	}
	if saved.Version != exportVersion {
		return saved, config.Fault("FILE", file, fmt.Sprintf("v: %d: must be %d", saved.Version, exportVersion))
	}
	var errs []error
	for _, p := range saved.Offsets {
		if p.Topic == "" || p.Partition < 0 || p.Offset < 0 {
			errs = append(errs, config.Fault("FILE", file, fmt.Sprintf("%s: offset %d: must be 0 or more, of a partition that has a name", p.of(), p.Offset)))
		}
	}
	return saved, errors.Join(errs...)
}

// exportedPosition returns the entry of a partition in an exported file.
func exportedPosition(p *api.Partition) position {
	saved := position{Topic: p.Topic, Partition: p.Partition, Offset: p.Committed}
	if p.Acked >= 0 { // a partition that has not started shows the current topic ID, which may not be that of its checkpoint
		saved.TopicID = p.SourceTopicID
	}
	return saved
}

// checkTopicIDs rejects positions that were exported before their source topic was recreated. The records of the new
// topic before such a position would be skipped.
func checkTopicIDs(positions []position, parts []api.Partition) error {
	exportedIDs := map[string]string{}
	for _, p := range positions {
		if p.TopicID != "" {
			exportedIDs[p.Topic] = p.TopicID
		}
	}
	var errs []error
	for i := range parts {
		p := &parts[i]
		if id := exportedIDs[p.Topic]; id != "" && p.SourceTopicID != "" && p.SourceTopicID != id {
			errs = append(errs, fmt.Errorf("source topic %s has the ID %s, but the file has source_topic_id %s: the topic was "+
				"recreated or is on another cluster; remove its entries from the file", p.Topic, p.SourceTopicID, id))
			delete(exportedIDs, p.Topic)
		}
	}
	return errors.Join(errs...)
}

// importWarnings names the partitions that an import rewinds, and the topics whose ID could not be compared. parts is
// the state before the import.
func importWarnings(positions []position, parts []api.Partition) (warnings []string) {
	copied, handled := map[route.Partition]route.Offset{}, map[string]bool{}
	for i := range parts {
		p := &parts[i]
		copied[route.Partition{Topic: p.Topic, Partition: p.Partition}] = max(p.Acked, p.Committed)
		handled[p.Topic] = handled[p.Topic] || p.SourceTopicID != ""
	}
	for _, p := range positions {
		if was := copied[p.of()]; was > p.Offset {
			warnings = append(warnings, fmt.Sprintf("warning: %s was rewound from offset %d to %d, which copies at least %s again",
				p.of(), was, p.Offset, human.Plural(was-p.Offset, "offset")))
		}
		if p.TopicID != "" && !handled[p.Topic] {
			handled[p.Topic] = true
			warnings = append(warnings, "warning: the ID of source topic "+p.Topic+" is unknown and was not compared with the file")
		}
	}
	return warnings
}
