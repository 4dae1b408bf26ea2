package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api/client"
)

// mutation is a command that changes something through the API and prints the result as one line.
type mutation struct {
	use, short string
	example    string
	args       cobra.PositionalArgs
	flags      func(cmd *cobra.Command) // registers additional flags; may be nil
	do         func(ctx context.Context, c *client.Client, args []string) (done string, err error)
}

func (v mutation) command(stdout io.Writer) *cobra.Command {
	cmd := &cobra.Command{Use: v.use, Short: v.short, Example: v.example, Args: v.args}
	withClient(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		done, err := v.do(ctx, c, args)
		if err == nil {
			_, err = fmt.Fprintln(stdout, done)
		}
		return err
	})
	if v.flags != nil {
		v.flags(cmd)
	}
	return cmd
}

// requireFlags extends an argument check with required flags. All errors are reported together.
func requireFlags(args cobra.PositionalArgs, flags ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, positional []string) error {
		errs := []error{args(cmd, positional)}
		for _, name := range flags {
			if !cmd.Flags().Changed(name) {
				errs = append(errs, fmt.Errorf("--%s: is required", name))
			}
		}
		return errors.Join(errs...)
	}
}

// requireAnyFlag extends an argument check to require at least one of the flags.
func requireAnyFlag(args cobra.PositionalArgs, flags ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, positional []string) error {
		err := args(cmd, positional)
		if slices.ContainsFunc(flags, cmd.Flags().Changed) {
			return err
		}
		return errors.Join(err, fmt.Errorf("--%s: is required", strings.Join(flags, " or --")))
	}
}

// number is an integer flag with a minimum value.
type number struct {
	value   *int32
	minimum int32
}

var _ pflag.Value = number{}

// String implements pflag.Value.
func (n number) String() string {
	if n.value == nil {
		return ""
	}
	return strconv.FormatInt(int64(*n.value), 10)
}

// Type names the value in help texts.
func (number) Type() string { return "number" }

// Set implements pflag.Value.
func (n number) Set(text string) error {
	v, err := strconv.ParseInt(text, 10, 32)
	if errors.Is(err, strconv.ErrRange) {
		return err // flagError rewrites this error, as for other numeric flags
	}
	if err != nil || v < int64(n.minimum) {
		return fmt.Errorf("must be an integer of at least %d", n.minimum)
	}
	*n.value = int32(v)
	return nil
}
