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

// backupView is what of a backup is told. The rest is the controller's.
type backupView struct {
	Topics []struct {
		Partitions int64 `json:"partitions"`
	} `json:"topics"`
}

// contents counts what a backup holds.
func contents(backup []byte) (string, error) {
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
	return verb{
		use: "backup", short: "Write down which topics are mirrored, by which workers, and their settings", args: asUsed, flags: file.flag,
		do: func(ctx context.Context, c *client.Client, _ []string) (string, error) {
			var backup json.RawMessage
			if err := c.Get(ctx, "/api/v1/backup", nil, &backup); err != nil {
				return "", c.ExplainRole(ctx, err)
			}
			held, err := contents(backup)
			if err != nil {
				return "", fmt.Errorf("read backup: %w", err)
			}
			return file.write(backup, held+" written")
		},
	}.command(stdout)
}

func newRestore(stdout io.Writer) *cobra.Command {
	return verb{
		use: "restore FILE", short: "Bring back what a backup has and the cluster has not; nothing is taken away", args: asUsed,
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			backup, err := os.ReadFile(args[0])
			if err != nil {
				return "", config.Unreadable("FILE", args[0], err)
			}
			held, err := contents(backup)
			if err != nil {
				return "", config.Fault("FILE", args[0], "is no backup: "+err.Error())
			}
			err = c.Send(ctx, http.MethodPost, "/api/v1/restore", json.RawMessage(backup), nil)
			return fmt.Sprintf("%s: restored; it holds %s", args[0], held), err
		},
	}.command(stdout)
}
