package cli

import (
	"bytes"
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

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/format"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
	"github.com/causeway-mirror/causeway/internal/state"
	"github.com/causeway-mirror/causeway/internal/state/backup"
	"github.com/causeway-mirror/causeway/internal/state/convert"
)

// A backup file holds one JSON object for each direction of a route: the response of GET /api/v1/backup. A file of
// controller.backup.dir is therefore a backup too, and so is a concatenation of such files.

// routeBackup is one object of a backup file, with the fields that the CLI needs. state.Snapshot defines the full format.
type routeBackup struct {
	Name       string          `json:"name,omitempty"`
	Direction  route.Direction `json:"direction,omitempty"`
	Definition *route.Spec     `json:"definition,omitempty"`
	Topics     []state.Topic   `json:"topics,omitempty"`
	// Incomplete is set in the last object of an incomplete backup. That object has no other field.
	Incomplete string `json:"incomplete,omitempty"`

	text json.RawMessage
}

func (b *routeBackup) id() route.ID { return route.ID{Name: b.Name, Direction: b.Direction} }

// isOf reports whether a value of --route selects the route that the object was saved from.
func (b *routeBackup) isOf(name string) bool { return b.Name != "" && (name == "" || name == b.Name) }

// parseBackup splits a backup file into its objects.
func parseBackup(text []byte) (all []routeBackup, err error) {
	for objects := json.NewDecoder(bytes.NewReader(text)); ; {
		var one routeBackup
		if err = objects.Decode(&one.text); errors.Is(err, io.EOF) && len(all) > 0 {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		if err = json.Unmarshal(one.text, &one); err != nil {
			return nil, err
		}
		all = append(all, one)
	}
}

// summarizeBackup returns the number of topics and partitions in a backup, as text.
func summarizeBackup(all []routeBackup) string {
	topics := 0
	var partitions int64
	routes := map[string]bool{}
	for _, one := range all {
		routes[one.Name] = true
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
		use:   "backup",
		short: "Save the routes with their topics, settings, checkpoints and promotions",
		flags: file.flag,
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			list, err := selectedRoutes(ctx, c)
			if err != nil {
				return "", err
			}
			addUnlistedDirections(&list)
			found, err := readEach(c, &list, func(c *client.Client) ([]string, error) {
				var text json.RawMessage
				err := c.ExplainRole(ctx, c.Get(ctx, "/api/v1/backup", nil, &text))
				// readEach omits a route after a 404. That is right only for a reverse direction that has just been
				// removed.
				if client.IsNotFound(err) && c.RouteID().Direction == route.Forward {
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
			return writeBackup(ctx, &file, text, errors.Join(found.err, incomplete(&list)), file.cmd.ErrOrStderr())
		},
	}.command())
}

// writeBackup writes a backup, and returns the result of the command. missing is the reason why the backup lacks
// routes, or nil. An incomplete backup does not replace the file of --file, which may have the only backup of the
// missing parts.
func writeBackup(ctx context.Context, file *outputFile, text []byte, missing error, stderr io.Writer) (string, error) {
	all, err := parseBackup(text)
	if err != nil {
		return "", errors.Join(missing, fmt.Errorf("failed to parse the backup: %w", err))
	}
	replacement, err := compareWithFile(ctx, file, all)
	if err != nil {
		return "", errors.Join(missing, err)
	}
	if missing == nil && replacement.StateLost && replacement.Lacks != "" {
		missing = fmt.Errorf("it lacks %s, so the state was lost after %s was written; run `causeway restore %[2]s`, "+
			"or move that file away if you no longer need it", replacement.Lacks, file.path)
	}

	summary := summarizeBackup(all) + " written"
	if missing != nil {
		last, _ := json.Marshal(routeBackup{Incomplete: missing.Error()}) // a string can always be encoded
		text = fmt.Appendf(text, "\n%s", last)
		file = file.partial()
		if replacement, err = compareWithFile(ctx, file, all); err != nil {
			return "", errors.Join(missing, err)
		}
	}

	kept, err := replacement.Keep(file.path)
	if err != nil {
		return "", errors.Join(missing, writeError("--file", file.path, err))
	}
	if kept != "" {
		fmt.Fprintf(stderr, "warning: the earlier backup may have state that the new one lacks, and is kept as %s\n", kept)
	}
	done, err := file.write(text, summary)
	if missing != nil {
		return "", incompleteError("backup", missing, done, err)
	}
	return done, err
}

// compareWithFile returns what would be lost if a backup replaced the file of --file.
func compareWithFile(ctx context.Context, file *outputFile, all []routeBackup) (backup.Replacement, error) {
	if !file.isSet() {
		return backup.Replacement{}, nil
	}
	routes := make([]state.Snapshot, len(all))
	for i := range all {
		var err error
		if routes[i], err = convert.Backup(ctx, all[i].text); err != nil {
			return backup.Replacement{}, fmt.Errorf("failed to parse the backup: %w", err)
		}
	}
	replacement, err := backup.CompareWithFile(ctx, file.path, routes)
	return replacement, writeError("--file", file.path, err)
}

func newRestore() (cmd *cobra.Command) {
	cmd = mutation{
		use:   "restore FILE",
		short: "Restore what the routes lack from a backup (never replaces or deletes)",
		do: func(ctx context.Context, server *client.Client, args []string) (string, error) {
			text, err := os.ReadFile(args[0])
			if err != nil {
				return "", config.Unreadable("FILE", args[0], err)
			}
			all, err := parseBackup(text)
			if err != nil {
				return "", config.InvalidValue("FILE", args[0], "is not a valid backup: "+err.Error())
			}
			for i := range all { // before the first route is restored, so that no file is restored in part
				if _, err = convert.Backup(ctx, all[i].text); format.IsNewer(err) {
					return "", fmt.Errorf("cannot restore the backup %s: %w", args[0], err)
				}
			}
			if server.Route != "" && len(all) > 1 { // a backup of one route without checkpoints may be restored to another route
				all = slices.DeleteFunc(all, func(one routeBackup) bool { return !one.isOf(server.Route) })
				if len(all) == 0 {
					return "", config.InvalidValue("--route", server.Route, "is not in the backup")
				}
			}
			// A forward direction precedes its reverse direction, which may copy only the topics that the forward one
			// has promoted.
			slices.SortStableFunc(all, func(a, b routeBackup) int { return a.id().Compare(b.id()) })
			err = restoreRoutes(ctx, server, all, cmd.ErrOrStderr())
			return fmt.Sprintf("%s: restored %s", args[0], summarizeBackup(all)), err
		},
	}.command()
	return coversAllRoutes(cmd)
}

// restoreRoutes restores every route of a backup. A route whose cluster is down does not keep the others from being
// restored.
func restoreRoutes(ctx context.Context, server *client.Client, all []routeBackup, stderr io.Writer) error {
	var errs []error
	for i := range all {
		errs = append(errs, restoreRoute(ctx, server, &all[i], stderr))
	}
	return errors.Join(errs...)
}

// leaderWait is how long a restore waits for the leader of a route that has just started.
const leaderWait = 20 * time.Second

// restoreRoute restores one direction of a route. It first adds a missing run-time route or reverse direction, with the
// checks of `causeway routes add`. It removes the topics that the leader has skipped from saved.Topics.
func restoreRoute(ctx context.Context, server *client.Client, saved *routeBackup, stderr io.Writer) (err error) {
	if saved.Incomplete != "" {
		return errors.New("the backup is incomplete; restore the rest from another file with --route: " + saved.Incomplete)
	}
	own := saved.isOf(server.Route)
	if own { // the name alone may select the other direction
		server = server.ForDirection(saved.id())
	}
	if spec := saved.Definition; own && spec != nil && spec.ID() == saved.id() {
		if _, err = getDirection(ctx, server, saved.id()); client.IsNotFound(err) {
			err = server.ForRoute("").Send(ctx, http.MethodPost, routesPath+"?restore=true", spec, nil)
		}
	}
	var result backup.Restored
	for deadline := time.Now().Add(leaderWait); err == nil; {
		err = server.Waiting(api.RestoreTimeout).Send(ctx, http.MethodPost, "/api/v1/restore", saved.text, &result)
		if !hasStatus(err, http.StatusServiceUnavailable) || time.Now().After(deadline) || !backoff.Sleep(ctx, time.Second) {
			break
		}
		err = nil
	}
	saved.Topics = slices.DeleteFunc(saved.Topics, func(t state.Topic) bool {
		return slices.Contains(result.Skipped, t.Topic)
	})
	for _, warning := range result.Warnings {
		fmt.Fprintf(stderr, "warning: route %s: %s\n", saved.id(), warning)
	}
	if err != nil && saved.Name != "" {
		return fmt.Errorf("route %s: %w", saved.id(), err)
	}
	return err
}
