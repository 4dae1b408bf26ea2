package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// withSubcommands returns a command and all visible commands below it.
func withSubcommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, child := range cmd.Commands() {
		if !child.Hidden {
			all = append(all, withSubcommands(child)...)
		}
	}
	return all
}

func TestHelpOfEveryCommandHasValidExamples(t *testing.T) {
	t.Parallel()
	var paths []string
	for _, cmd := range withSubcommands(newRoot(io.Discard, io.Discard)) {
		path := cmd.CommandPath()
		paths = append(paths, path)
		_, rest, found := strings.Cut(exits(t, exitOK, strings.TrimPrefix(path, "causeway")+" --help"), "\nExamples:\n")
		require.True(t, found, "%s has no example in help.yaml", path)
		examples, _, _ := strings.Cut(rest, "\n\n")
		for line := range strings.Lines(examples) {
			require.Contains(t, line, path)
			require.NoError(t, parseCommand(t, line), line)
		}
	}
	for path := range helpTexts() {
		require.Contains(t, paths, path, "help.yaml describes an unknown command")
	}
}

// The page has every command and flag, so its diff also shows an unintended change to the command line.
func TestCommandReferenceIsCurrent(t *testing.T) { // not parallel: other tests read the page
	const name = "docs/reference/commands.md"
	root := newRoot(io.Discard, io.Discard)
	var page strings.Builder
	page.WriteString(document(t, "internal/cli/testdata/commands-intro.txt"))
	page.WriteString("\n## Shared flags\n\nA command has the API flags and `--route`, unless its section lists its shared flags.\n")
	sets := sharedFlags(t, root)
	described := map[string]string{} // the anchor of each flag's description
	for _, set := range sets {
		fmt.Fprintf(&page, "\n### %s flags\n\n", set.name)
		if set.name == mirrorFlags {
			page.WriteString("Most of these flags set a key of the [configuration](configuration.md), which describes it.\n\n")
		}
		for _, f := range set.flags {
			page.WriteString(cmp.Or(keyLine(set, f), flagLine(f)))
			described[flagLine(f)] = strings.ToLower(set.name) + "-flags"
		}
	}
	for _, section := range root.Groups() {
		fmt.Fprintf(&page, "\n## %s\n", section.ID)
		for _, top := range root.Commands() {
			if top.GroupID == section.ID {
				for _, cmd := range withSubcommands(top) {
					writeCommand(&page, cmd, sets, described)
				}
			}
		}
	}
	testkit.Golden(t, "../../"+name, page.String())
}

const mirrorFlags = "Mirror"

// flagSet holds flags that several commands have.
type flagSet struct {
	name  string
	flags []*pflag.Flag
}

func sharedFlags(t *testing.T, root *cobra.Command) (sets []flagSet) {
	t.Helper()
	for _, row := range []struct{ name, command, flags string }{ // without flags, the set has all flags of the command
		{"API", "routes list", "api api-ca token-file config log-level log-format output"},
		{"Read", "status", "route watch"},
		{"Cutover", "failover", "route to topics dry-run accept timeout report yes"},
		{mirrorFlags, "run", ""},
	} {
		cmd, _, err := root.Find(strings.Fields(row.command))
		require.NoError(t, err)
		sets = append(sets, flagSet{row.name, slices.DeleteFunc(visibleFlags(cmd), func(f *pflag.Flag) bool {
			return row.flags != "" && !slices.Contains(strings.Fields(row.flags), f.Name)
		})})
	}
	return sets
}

func visibleFlags(cmd *cobra.Command) (flags []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			flags = append(flags, f)
		}
	})
	return flags
}

func flagLine(f *pflag.Flag) string {
	value, usage := pflag.UnquoteUsage(f)
	name := strings.TrimSpace("--" + f.Name + " " + value)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		usage += " (default `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("- `%s`: %s\n", name, strings.Replace(usage, ", as "+value, "", 1))
}

// keyLine returns the line of a flag that sets a configuration key, or "" for any other flag.
func keyLine(set flagSet, f *pflag.Flag) string {
	for _, key := range new(config.File).Keys() {
		if name, _, _ := key.Flag(); set.name == mirrorFlags && name == f.Name {
			return fmt.Sprintf("- `--%s`: `%s`\n", name, key.Name)
		}
	}
	return ""
}

// writeCommand writes the section of a command. The examples are only in the help, from which test/real/walkthrough runs them.
func writeCommand(page io.Writer, cmd *cobra.Command, sets []flagSet, described map[string]string) {
	path := strings.Fields(cmd.CommandPath())[1:]
	fmt.Fprintf(page, "\n##%s %s\n", strings.Repeat("#", len(path)), strings.Join(path, " "))
	if cmd.HasSubCommands() {
		return
	}
	if cmd.Use != cmd.Name() {
		fmt.Fprintf(page, "\n`%s %s`\n", cmd.Parent().CommandPath(), cmd.Use)
	}
	addHelp(cmd)
	fmt.Fprintf(page, "\n%s\n", strings.TrimSpace(strings.Replace(cmd.Long, "\n\n", ".\n", 1)))

	var shared, own []string
	flags := visibleFlags(cmd)
	for _, set := range sets {
		rest := slices.DeleteFunc(slices.Clone(flags), func(f *pflag.Flag) bool {
			return slices.ContainsFunc(set.flags, func(other *pflag.Flag) bool { return flagLine(other) == flagLine(f) })
		})
		if len(flags)-len(rest) == len(set.flags) {
			flags, shared = rest, append(shared, fmt.Sprintf("[%s](#%s-flags)", set.name, strings.ToLower(set.name)))
		}
	}
	for _, f := range flags {
		if line := flagLine(f); described[line] != "" {
			shared = append(shared, "[`--"+f.Name+"`](#"+described[line]+")")
		} else {
			own, described[line] = append(own, line), strings.Join(path, "-")
		}
	}
	if len(own) > 0 {
		fmt.Fprintf(page, "\n%s", strings.Join(own, ""))
	}
	const usual = "[API](#api-flags), [`--route`](#cutover-flags)" // the introduction of the page states these
	if list := strings.Join(shared, ", "); list != usual {
		fmt.Fprintf(page, "\nShared flags: %s.\n", cmp.Or(list, "none"))
	}
}
