package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/controller"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/control"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// A backup file holds one JSON object for each direction of a route: the response of GET /api/v1/backup. A file of
// controller.backup.dir is therefore a backup too, and so is a concatenation of such files.

// routeBackup is one object of a backup file, with the fields that the CLI needs. The controller defines the full format.
type routeBackup struct {
	Name       string                  `json:"name,omitempty"`
	Definition *control.RouteSpec      `json:"definition,omitempty"`
	Topics     []controller.SavedTopic `json:"topics,omitempty"`
	// Incomplete is set in the last object of a backup that lacks routes. That object has no other field.
	Incomplete string `json:"incomplete,omitempty"`

	text json.RawMessage
}

// isOf reports whether a value of --route selects the direction that the object was saved from.
func (b *routeBackup) isOf(selector string) bool {
	return b.Name != "" && (selector == "" || selector == route.NameOf(b.Name) || selector == route.Direction(b.Name))
}

// parseBackup splits a backup file into its objects.
func parseBackup(text []byte) (all []routeBackup, err error) {
	for objects := json.NewDecoder(bytes.NewReader(text)); ; {
		var one routeBackup
		if err = objects.Decode(&one.text); errors.Is(err, io.EOF) && len(all) > 0 {
			return all, nil
		}
		if err = cmp.Or(err, json.Unmarshal(one.text, &one)); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
}

// summarizeBackup returns the number of topics and partitions in a backup, as text.
func summarizeBackup(all []routeBackup) string {
	topics, partitions, routes := 0, int64(0), map[string]bool{}
	for _, one := range all {
		routes[route.NameOf(one.Name)] = true
		topics += len(one.Topics)
		for _, topic := range one.Topics {
			partitions += int64(topic.Partitions)
		}
	}
	summary := human.Plural(topics, "topic") + " with " + human.Plural(partitions, "partition")
	if len(routes) > 1 {
		summary += " of " + human.Plural(len(routes), "route")
	}
	return summary
}

func newBackup() *cobra.Command {
	var file outputFile
	return coversAllRoutes(mutation{
		use: "backup", short: "Save the routes with their topics, settings, checkpoints and promotions", flags: file.flag,
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			list, err := selectedRoutes(ctx, c)
			if err != nil {
				return "", err
			}
			for _, direction := range unlistedDirections(&list, c.Route) {
				list.Routes = append(list.Routes, api.RouteInfo{Label: direction})
			}
			found, err := readEach(c, &list, func(c *client.Client) ([]string, error) {
				var text json.RawMessage
				err := c.ExplainRole(ctx, c.Get(ctx, "/api/v1/backup", nil, &text))
				// readEach omits a route after a 404. That is right only for a reverse direction that has just been removed.
				if client.IsNotFound(err) && !route.IsReverse(c.Route) {
					err = errors.New(err.Error())
				}
				return []string{string(text)}, err
			})
			if err != nil {
				return "", err
			}
			var objects []string
			for _, one := range found.items {
				objects = append(objects, one.item)
			}
			text := []byte(strings.Join(objects, "\n"))
			if err = errors.Join(found.err, incomplete(&list)); err != nil {
				return "", writeIncomplete(file, text, err)
			}
			all, err := parseBackup(text)
			if err != nil {
				return "", fmt.Errorf("failed to parse the backup: %w", err)
			}
			return file.write(text, summarizeBackup(all)+" written")
		},
	}.command())
}

// writeIncomplete writes a backup that lacks routes, and returns the error of the command. It does not replace the file
// of --file, which may have the last backup of the missing routes.
func writeIncomplete(file outputFile, text []byte, cause error) error {
	if file.isSet() {
		file.path += ".partial"
	}
	last, _ := json.Marshal(routeBackup{Incomplete: cause.Error()}) // a string can always be encoded
	done, err := file.write(fmt.Appendf(text, "\n%s", last), "the other routes were written")
	if err == nil && done != "" {
		err = errors.New(done)
	}
	return errors.Join(fmt.Errorf("the backup is incomplete: %w", cause), err)
}

func newRestore() (cmd *cobra.Command) {
	cmd = mutation{
		use: "restore FILE", short: "Restore what the routes lack from a backup (never replaces or deletes)",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			text, err := os.ReadFile(args[0])
			if err != nil {
				return "", config.Unreadable("FILE", args[0], err)
			}
			all, err := parseBackup(text)
			if err != nil {
				return "", config.InvalidValue("FILE", args[0], "is not a valid backup: "+err.Error())
			}
			if c.Route != "" && len(all) > 1 { // a backup of one route without checkpoints may be restored to another route
				if all = slices.DeleteFunc(all, func(one routeBackup) bool { return !one.isOf(c.Route) }); len(all) == 0 {
					return "", config.InvalidValue("--route", c.Route, "is not in the backup")
				}
			}
			// A forward direction precedes its reverse direction, which may copy only the topics that the forward one has promoted.
			slices.SortStableFunc(all, func(a, b routeBackup) int { return cmp.Compare(a.Name, b.Name) })
			var errs []error
			for i := range all { // a route whose cluster is down does not keep the others from being restored
				errs = append(errs, restoreRoute(ctx, c, &all[i], cmd.ErrOrStderr()))
			}
			return fmt.Sprintf("%s: restored %s", args[0], summarizeBackup(all)), errors.Join(errs...)
		},
	}.command()
	return coversAllRoutes(cmd)
}

// leaderWait is how long a restore waits for the leader of a route that has just started.
const leaderWait = 20 * time.Second

// restoreRoute restores one direction of a route. It first adds a missing run-time route or reverse direction, with the
// checks of `causeway routes add`. It removes the topics that the leader has skipped from backup.Topics.
func restoreRoute(ctx context.Context, c *client.Client, backup *routeBackup, stderr io.Writer) (err error) {
	if backup.Incomplete != "" {
		return errors.New("the backup lacks routes; restore them from another file with --route: " + backup.Incomplete)
	}
	own := backup.isOf(c.Route)
	if own { // the name alone may select the other direction
		c = c.ForRoute(route.Direction(backup.Name))
	}
	if spec := backup.Definition; own && spec != nil && spec.Name == backup.Name {
		if err = c.ForRoute("").Get(ctx, routePath(c.Route), nil, &api.RouteInfo{}); client.IsNotFound(err) {
			err = c.ForRoute("").Send(ctx, http.MethodPost, routesPath+"?restore=true", spec, nil)
		}
	}
	var result controller.Restored
	for deadline := time.Now().Add(leaderWait); err == nil; {
		err = c.Send(ctx, http.MethodPost, "/api/v1/restore", backup.text, &result)
		if !hasStatus(err, http.StatusServiceUnavailable) || time.Now().After(deadline) || !backoff.Sleep(ctx, time.Second) {
			break
		}
		err = nil
	}
	backup.Topics = slices.DeleteFunc(backup.Topics, func(t controller.SavedTopic) bool { return slices.Contains(result.Skipped, t.Topic) })
	for _, warning := range result.Warnings {
		fmt.Fprintf(stderr, "warning: route %s: %s\n", backup.Name, warning)
	}
	if err != nil && backup.Name != "" {
		return fmt.Errorf("route %s: %w", backup.Name, err)
	}
	return err
}
