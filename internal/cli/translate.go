package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
)

// translation holds the flags of `offsets translate`.
type translation struct {
	out    output
	topic  string
	part   int32
	offset int64
	group  string
}

func newOffsetsTranslate(stdout io.Writer) *cobra.Command {
	var t translation
	cmd := &cobra.Command{
		Use: "translate", Short: "Translate a source offset or a consumer group's offsets to target offsets", Args: groupOrOffset,
	}
	withClient(cmd, func(ctx context.Context, c *client.Client, _ []string) error { return t.run(ctx, c, stdout) })
	t.out.flag(cmd)
	cmd.Flags().StringVar(&t.topic, "topic", "", "source topic; use with --partition and --offset")
	cmd.Flags().Int32Var(&t.part, "partition", 0, "source partition")
	cmd.Flags().Int64Var(&t.offset, "offset", 0, "source `OFFSET` that the consumer would read next")
	cmd.Flags().StringVar(&t.group, "group", "", "consumer group on the source whose committed offsets are translated")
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
	case !changed("topic"):
		errs = append(errs, errors.New("--topic: is required"))
	case !changed("offset"):
		errs = append(errs, errors.New("--offset: is required"))
	}
	return errors.Join(errs...)
}

func (t *translation) run(ctx context.Context, c *client.Client, stdout io.Writer) error {
	q := url.Values{}
	if t.group != "" {
		q.Set("group", t.group)
	} else {
		q.Set("topic", t.topic)
		q.Set("partition", strconv.Itoa(int(t.part)))
		q.Set("offset", strconv.FormatInt(t.offset, 10))
	}
	all, partial := []api.Translation{}, false
	err := client.Pages(ctx, c.Waiting(logScanTimeout), "/api/v1/offsets/translate", q, func(page *api.Translations) string {
		all, partial = append(all, page.Items...), page.Partial
		return page.Next
	})
	if err != nil {
		return err
	}
	if err := t.out.print(stdout, all, func(table *table) {
		table.row("SOURCE", "OFFSET", "TARGET", "OFFSET", "RESULT")
		for i := range all {
			one := &all[i]
			table.row(fmt.Sprintf("%s-%d", one.Topic, one.Partition), human.Count(one.Offset), fmt.Sprintf("%s-%d", one.TargetTopic, one.TargetPartition),
				human.Count(one.TargetOffset), accuracy(one))
		}
	}); err != nil {
		return err
	}
	if partial {
		return errors.New("the result is partial, because a worker translates only its own partitions; set --api to a controller")
	}
	if len(all) == 0 { // Kafka returns the same response for an unknown group and a group without offsets
		return config.InvalidValue("--group", t.group, "has no committed offsets in any mirrored partition")
	}
	for i := range all {
		if all[i].TargetOffset < 0 {
			return &exitError{exitFailure, nil} // the table already shows the reason
		}
	}
	return nil
}

// accuracy describes how exact a translation is, or why it failed.
func accuracy(t *api.Translation) string {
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
