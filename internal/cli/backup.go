package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
)

// backupView holds the fields of a backup that the CLI needs for its summary. The controller defines the full format.
type backupView struct {
	Topics []struct {
		Partitions int64 `json:"partitions"`
	} `json:"topics"`
}

// summarizeBackup returns the number of topics and partitions in a backup, as text.
func summarizeBackup(backup []byte) (string, error) {
	var view backupView
	if err := json.Unmarshal(backup, &view); err != nil {
		return "", err
	}
	partitions := int64(0)
	for _, topic := range view.Topics {
		partitions += topic.Partitions
	}
	return human.Plural(len(view.Topics), "topic") + " with " + human.Plural(partitions, "partition"), nil
}

func newBackup(stdout io.Writer) *cobra.Command {
	var file outputFile
	return mutation{
		use: "backup", short: "Save the mirrored topics, their worker assignments and their settings", flags: file.flag,
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			var backup json.RawMessage
			if err := c.Get(ctx, "/api/v1/backup", nil, &backup); err != nil {
				return "", c.ExplainRole(ctx, err)
			}
			summary, err := summarizeBackup(backup)
			if err != nil {
				return "", fmt.Errorf("failed to parse the backup: %w", err)
			}
			return file.write(backup, summary+" written")
		},
	}.command(stdout)
}

func newRestore(stdout io.Writer) *cobra.Command {
	return mutation{
		use: "restore FILE", short: "Restore topics and assignments from a backup (never deletes)",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			backup, err := os.ReadFile(args[0])
			if err != nil {
				return "", config.Unreadable("FILE", args[0], err)
			}
			summary, err := summarizeBackup(backup)
			if err != nil {
				return "", config.InvalidValue("FILE", args[0], "is not a valid backup: "+err.Error())
			}
			err = c.Send(ctx, http.MethodPost, "/api/v1/restore", json.RawMessage(backup), nil)
			return fmt.Sprintf("%s: restored %s", args[0], summary), err
		},
	}.command(stdout)
}
