package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
)

// prompt asks for the confirmation of a command.
type prompt struct {
	yes      bool
	terminal io.Reader // the standard input, or nil if it is not a terminal
}

func (p *prompt) register(cmd *cobra.Command) {
	if isTerminal(os.Stdin) {
		p.terminal = os.Stdin
	}
	cmd.Flags().BoolVarP(&p.yes, "yes", "y", false, "do not ask for confirmation; required without a terminal")
}

// ask prints a question, and returns an error unless the user types y or yes.
func (p *prompt) ask(ctx context.Context, stderr io.Writer, question string) error {
	if p.terminal == nil {
		return errors.New("the standard input is not a terminal, so add --yes to confirm the command; nothing was changed")
	}

	fmt.Fprint(stderr, question, " [y/N] ")
	typed := make(chan string, 1)
	go func() { // a read from a terminal cannot be interrupted, so this goroutine may last until the process exits
		line, _ := bufio.NewReader(p.terminal).ReadString('\n')
		typed <- strings.ToLower(strings.TrimSpace(line))
	}()

	select {
	case <-ctx.Done():
		return ctx.Err()
	case text := <-typed:
		if text != "y" && text != "yes" {
			return errors.New("the command was not confirmed; nothing was changed")
		}
		return nil
	}
}
