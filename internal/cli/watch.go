package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
)

const (
	watchEvery  = 2 * time.Second
	clearScreen = "\x1b[H\x1b[2J"
)

// watchable gives --watch to a read that has its RunE.
func watchable(cmd *cobra.Command, out *output, stdout io.Writer) {
	watch := cmd.Flags().Bool("watch", false, "show it again every 2 s until interrupted")
	show := cmd.RunE
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		if !*watch {
			return show(cmd, args)
		}
		for {
			if isTerminal(stdout) {
				fmt.Fprint(stdout, clearScreen)
			} else if *out == "table" { // json and yaml are for programs
				fmt.Fprintf(stdout, "--- %s\n", time.Now().Format(time.RFC3339))
			}
			if err := show(cmd, args); err != nil && cmd.Context().Err() == nil {
				fmt.Fprintln(stdout, err) // a mirror that restarts is worth watching too
			}
			if !pause(cmd.Context(), watchEvery) {
				return nil
			}
		}
	}
}
