package cli

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// argsFromUsage checks that exactly the positional arguments in the command's Use line were passed.
func argsFromUsage(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	var errs []error
	for _, name := range names[min(len(args), len(names)):] {
		errs = append(errs, fmt.Errorf("%s: is required", name))
	}
	for i, name := range names[:min(len(args), len(names))] {
		// The arguments "." and ".." are rejected, because the argument becomes a segment of a URL path, where they
		// have a special meaning.
		if args[i] == "" || name != "FILE" && (args[i] == "." || args[i] == "..") {
			errs = append(errs, fmt.Errorf("%s %q: is not a valid name", name, args[i]))
		}
	}
	for _, extra := range args[min(len(args), len(names)):] {
		errs = append(errs, fmt.Errorf("unexpected argument %q%s", extra, boolFlagHint(cmd)))
	}
	return errors.Join(errs...)
}

// boolFlagHint explains the --flag=false syntax if a boolean flag was set. In "--flag false", pflag treats "false" as a
// positional argument.
func boolFlagHint(cmd *cobra.Command) (hint string) {
	cmd.Flags().Visit(func(flag *pflag.Flag) {
		if flag.Value.Type() == "bool" {
			hint = fmt.Sprintf(`; a boolean flag takes its value after "=", such as --%s=false`, flag.Name)
		}
	})
	return hint
}
