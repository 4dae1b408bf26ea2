package cli

import (
	"context"
	"io"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
)

func newLogLevel(stdout io.Writer) *cobra.Command {
	get := query[api.LogLevel]{
		use: "get", short: "Show the log level of the process at --api",
		get: func(ctx context.Context, c *client.Client, _ []string) (level api.LogLevel, err error) {
			err = c.Get(ctx, api.LogLevelPath, nil, &level)
			return level, err
		},
		table: func(t *table, level api.LogLevel) {
			t.row("PROCESS", "LEVEL")
			t.row(level.ID, level.Level)
		},
	}.command(stdout)
	set := mutation{
		use: "set LEVEL", short: "Set the log level of the process at --api until its next restart or reload", args: argsFromUsage,
		example: "  causeway log-level set debug --api http://mirror-2:8080",
		do: func(ctx context.Context, c *client.Client, args []string) (string, error) {
			var level api.LogLevel
			err := c.Send(ctx, http.MethodPut, api.LogLevelPath, map[string]string{"level": args[0]}, &level)
			return level.ID + ": log level " + level.Level, err
		},
	}.command(stdout)
	set.ValidArgs = api.LogLevels()
	return group("log-level", "Show or change the log level of a running process", get, set)
}
