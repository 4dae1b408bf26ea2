package cli

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/redact"
)

const clearScreen = "\x1b[H\x1b[2J"

// watchInterval is the interval of --watch. Tests shorten it.
var watchInterval = 2 * time.Second

// query is a command that reads a value from the API and prints it as a table, JSON or YAML, once or with --watch.
type query[T any] struct {
	use, short string
	flags      func(set *pflag.FlagSet) // registers additional flags; may be nil
	get        func(ctx context.Context, c *client.Client, args []string) (T, error)
	table      func(t *table, value T)
	verdict    func(value T) error // decides on the exit code after the value was printed; may be nil
}

func (q query[T]) command(stdout io.Writer) *cobra.Command {
	cmd := &cobra.Command{Use: q.use, Short: q.short, Args: argsFromUsage}
	var out output
	out.flag(cmd)
	watching := cmd.Flags().Bool("watch", false, "refresh the output every 2s until interrupted")
	if q.flags != nil {
		q.flags(cmd.Flags())
	}
	withClient(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		show := func() error {
			value, err := q.get(ctx, c, args)
			if err != nil {
				return err
			}
			if err = out.print(stdout, value, func(t *table) { q.table(t, value) }); err != nil || q.verdict == nil {
				return err
			}
			return q.verdict(value)
		}
		if !*watching {
			return show()
		}
		watch(ctx, stdout, out, show)
		return nil
	})
	return cmd
}

// watch calls the show function periodically until ctx ends.
func watch(ctx context.Context, stdout io.Writer, out output, show func() error) {
	for again := true; again; again = backoff.Sleep(ctx, watchInterval) {
		if isTerminal(stdout) {
			fmt.Fprint(stdout, clearScreen)
		} else if out == "table" { // a separator would break JSON and YAML parsers
			fmt.Fprintf(stdout, "--- %s\n", time.Now().Format(time.RFC3339))
		}
		if err := show(); err != nil && ctx.Err() == nil {
			fmt.Fprintln(stdout, redact.Text(err.Error())) // the mirror may be restarting
		}
	}
}
