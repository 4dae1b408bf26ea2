package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller/metasync"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/route"
)

// syncApplyResult is the output of `causeway sync apply`.
type syncApplyResult struct {
	DryRun bool                 `json:"dry_run"`
	Topics []metasync.HeldTopic `json:"items"`
}

// heldInDirection is the result of a dry run in one direction of the route.
type heldInDirection struct {
	id      route.ID
	request metasync.ApplyRequest // applies exactly the listed changes
	topics  []metasync.HeldTopic
}

func newSyncApply() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply TOPIC...",
		Short: "Show what the held config changes of topics would delete, and apply them",
		Args:  argsFromUsage,
	}
	var out output
	out.flag(cmd)
	var confirm prompt
	confirm.register(cmd)
	dryRun := cmd.Flags().Bool("dry-run", false, "print the plan and change nothing")

	withClient(cmd, func(ctx context.Context, c *client.Client, topics []string) error {
		listed, err := listHeld(ctx, c, topics, cmd.ErrOrStderr())
		if err != nil {
			return err
		}
		result := syncApplyResult{DryRun: *dryRun, Topics: []metasync.HeldTopic{}}
		for i := range listed {
			result.Topics = append(result.Topics, listed[i].topics...)
		}
		if *dryRun || len(result.Topics) == 0 {
			return out.print(cmd.OutOrStdout(), result, result.rows)
		}

		preview := cmd.OutOrStdout()
		if out != "table" {
			preview = cmd.ErrOrStderr()
		}
		shown := newTable(preview)
		result.rows(shown)
		if err = shown.flush(); err != nil {
			return err
		}
		if !confirm.yes {
			question := "Apply the changes of " + human.Plural(len(result.Topics), "topic") + "? Deleted records cannot be restored."
			if err = confirm.ask(ctx, cmd.ErrOrStderr(), question); err != nil {
				return err
			}
		}

		if result.Topics, err = applyHeld(ctx, c, listed); err != nil {
			return err
		}
		if err = out.print(cmd.OutOrStdout(), result, result.appliedRows); err != nil {
			return err
		}
		return result.failure()
	})
	return cmd
}

// listHeld makes a dry run in each direction. After a failback, the changes that the cutover has left held belong to the
// direction without topics. That direction may have its state on a lost cluster, so its failure is only a warning.
func listHeld(ctx context.Context, c *client.Client, topics []string, stderr io.Writer) (all []heldInDirection, err error) {
	list, err := selectedRoutes(ctx, c)
	if err != nil {
		return nil, err
	}
	withTopics := directionsOf(&list)
	addUnlistedDirections(&list)

	unknown := slices.Clone(topics)
	for _, id := range directionsOf(&list) {
		held, err := c.ForDirection(id).ApplyHeld(ctx, metasync.ApplyRequest{Topics: topics, DryRun: true})
		if err != nil && slices.Contains(withTopics, id) {
			return nil, err
		}
		if err != nil {
			fmt.Fprintln(stderr, printable.Sentence("the changes that an earlier cutover has left held are unknown: "+err.Error()))
			continue
		}
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return !slices.Contains(held.Unknown, name) })
		known := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return slices.Contains(held.Unknown, name) })
		if len(held.Topics) > 0 {
			request := metasync.ApplyRequest{Topics: known, Confirmation: held.Confirmation}
			all = append(all, heldInDirection{id: id, request: request, topics: held.Topics})
		}
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("the route neither mirrors nor has promoted %s; nothing was changed. "+
			"`causeway sync plan` lists the held changes", human.FirstNames(unknown))
	}
	return all, nil
}

func applyHeld(ctx context.Context, c *client.Client, listed []heldInDirection) (topics []metasync.HeldTopic, err error) {
	for i := range listed {
		applied, err := c.ForDirection(listed[i].id).ApplyHeld(ctx, listed[i].request)
		if err != nil {
			return nil, fmt.Errorf("failed to apply the held changes on %s: %w", listed[i].topics[0].Cluster, err)
		}
		topics = append(topics, applied.Topics...)
	}
	return topics, nil
}

func (r *syncApplyResult) rows(out *table) {
	if len(r.Topics) == 0 {
		out.row("No config change of these topics is held.")
	}
	for i := range r.Topics {
		topic := &r.Topics[i]
		out.row(fmt.Sprintf("Topic %s on %s:", topic.TargetTopic, topic.Cluster))
		for j := range topic.Changes {
			c := &topic.Changes[j]
			out.row(fmt.Sprintf("  set %s=%s (now %s)", c.Name, c.Desired, c.Current))
		}
		for _, effect := range topic.Effects {
			out.row("  " + effect)
		}
		if topic.Warning != "" {
			out.row("  warning: " + topic.Warning)
		}
	}
}

func (r *syncApplyResult) appliedRows(out *table) {
	for i := range r.Topics {
		for j := range r.Topics[i].Changes {
			if c := &r.Topics[i].Changes[j]; c.Status == metasync.Applied {
				out.row("Applied: " + c.String())
			}
		}
	}
}

// failure returns an error for the changes that the cluster has not applied.
func (r *syncApplyResult) failure() error {
	var errs []error
	for i := range r.Topics {
		for j := range r.Topics[i].Changes {
			if c := &r.Topics[i].Changes[j]; c.Status != metasync.Applied {
				errs = append(errs, fmt.Errorf("did not %s: %s", c, c.Reason))
			}
		}
	}
	return errors.Join(errs...)
}
