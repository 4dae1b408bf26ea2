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
				t.row(p.of().String(), count(p.Offset), count(p.end))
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
	var faults []error
	for _, reason := range reasons {
		faults = append(faults, fmt.Errorf("%s: %s", strings.Join(of[reason], ", "), reason))
	}
	return errors.Join(faults...)
}

// readExported reads a file, and finds everything in it that cannot be meant.
func readExported(file string) (exported, error) {
	var saved exported
	text, err := os.ReadFile(file)
	if err != nil {
		return saved, config.Unreadable("FILE", file, err)
	}
	if err = json.Unmarshal(text, &saved); err != nil {
		return saved, fault("FILE", file, "holds no positions: "+err.Error())
	}
	if saved.Version != exportVersion {
		return saved, fault("FILE", file, fmt.Sprintf("v: %d: must be %d", saved.Version, exportVersion))
	}
	var faults []error
	for _, p := range saved.Offsets {
		if p.Topic == "" || p.Partition < 0 || p.Offset < 0 {
			faults = append(faults, fault("FILE", file, fmt.Sprintf("%s: offset %d: must be 0 or more, of a partition that has a name", p.of(), p.Offset)))
		}
	}
	return saved, errors.Join(faults...)
}
