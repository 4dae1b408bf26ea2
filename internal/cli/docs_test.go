package cli

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

// documents returns the pages whose example commands are checked against the CLI. An ADR may name a removed command.
func documents(t *testing.T) []string {
	t.Helper()
	pages, err := fs.Glob(os.DirFS("../.."), "docs/*/*.md")
	require.NoError(t, err)
	require.NotEmpty(t, pages)
	pages = slices.DeleteFunc(pages, func(name string) bool { return strings.HasPrefix(name, "docs/adr/") })
	return append(pages, "README.md", "CONTRIBUTING.md", "SECURITY.md")
}

func document(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", filepath.FromSlash(name)))
	require.NoError(t, err)
	return string(text)
}

// words splits a command line like a shell. It supports only single quotes.
func words(line string) []string {
	var out []string
	for _, m := range regexp.MustCompile(`'([^']*)'|(\S+)`).FindAllStringSubmatch(line, -1) {
		out = append(out, m[1]+m[2])
	}
	return out
}

// commandLines returns all causeway commands in a document, from code blocks and from inline code.
func commandLines(text string) []string { return append(typedLines(text), mentionedLines(text)...) }

// typedLines returns the causeway commands in sh blocks, with variables and redirections removed.
func typedLines(text string) []string {
	text = strings.NewReplacer("$SOURCE", "a:9092", "$TARGET", "b:9092", "$STATE", "state", " &\n", "\n").Replace(text)
	var lines []string
	for _, block := range regexp.MustCompile("(?s)```sh[^\n]*\n(.*?)```").FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(block[1]) {
			line = strings.TrimPrefix(strings.TrimSpace(line), "bin/")
			if strings.HasPrefix(line, "causeway ") {
				line, _, _ = strings.Cut(line, " > ")
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// mentionedLines returns the causeway commands that appear in Markdown inline code.
func mentionedLines(text string) []string {
	var lines []string
	for _, inline := range regexp.MustCompile("`(causeway [a-z][^`]*)`").FindAllStringSubmatch(text, -1) {
		lines = append(lines, withValues(inline[1]))
	}
	return lines
}

// withValues replaces the placeholders of flags that do not accept any text.
func withValues(line string) string {
	return strings.NewReplacer("--partition N", "--partition 0", "POSITION", "earliest", " RATE", " 1", "--offset OFFSET", "--offset 0").Replace(line)
}

// parseCommand finds the command of a line and parses its flags and arguments.
func parseCommand(t *testing.T, line string) error {
	t.Helper()
	root := newRoot(io.Discard, io.Discard)
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(words(line)[1:])
	require.NoError(t, err, line)
	require.NotSame(t, root, cmd, line)
	require.NoError(t, cmd.ParseFlags(rest), line)
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// A command in a code block must be complete. A command in inline code may omit required arguments and flags.
func TestDocumentedCommandsParse(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	missing := regexp.MustCompile(`(?m)^((--[^:\n]+|[A-Z]+):|either --.*,) is required\n?`)
	for _, name := range documents(t) {
		text := document(t, name)
		for _, line := range typedLines(text) {
			require.NoError(t, parseCommand(t, line), "%s: %s", name, line)
		}
		for _, line := range mentionedLines(text) {
			if err := parseCommand(t, strings.ReplaceAll(line, "--partition N", "--partition 0")); err != nil {
				require.Empty(t, missing.ReplaceAllString(err.Error(), ""), "%s: %s", name, line)
			}
		}
	}
}

// A remedy may name a flag without its command.
func TestFlagsInRemediesExist(t *testing.T) {
	t.Parallel()
	var hasFlag func(cmd *cobra.Command, name string) bool
	hasFlag = func(cmd *cobra.Command, name string) bool {
		return cmd.Flag(name) != nil || slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return hasFlag(c, name) })
	}
	root := newRoot(io.Discard, io.Discard)
	remedies := document(t, "docs/reference/runbook.md") + document(t, "internal/status/catalogue.yaml")
	for _, m := range regexp.MustCompile("`--([a-z-]+)").FindAllStringSubmatch(remedies, -1) {
		require.True(t, hasFlag(root, m[1]), "no command has the flag --%s", m[1])
	}
}

// Each documented run command that uses no configuration file must pass validation.
func TestDocumentedConfigurationsAreValid(t *testing.T) {
	t.Parallel()
	checked := 0
	for _, name := range documents(t) {
		for _, line := range commandLines(document(t, name)) {
			args := words(line)[1:]
			if args[0] != "run" || len(args) < 3 || strings.Contains(line, "config") {
				continue
			}
			checked++
			code, _, stderr := command(t.Context(), append([]string{"config", "validate"}, args[1:]...)...)
			require.Equal(t, 0, code, "%s: %s: %s", name, line, stderr)
		}
	}
	require.GreaterOrEqual(t, checked, 3)
}

// Every relative link in a Markdown file must point to an existing file and heading. So must every page that the product
// names, for example in an error, a help text or an alert.
func TestDocumentLinksResolve(t *testing.T) {
	testkit.SkipUnderRace(t)
	t.Parallel()
	root := filepath.Join("..", "..")
	markdownLink := regexp.MustCompile(`\]\(([^):]+)\)`)
	namedPage := regexp.MustCompile(`(docs/[\w/-]+\.md(?:#[\w-]+)?)`)
	followed := map[string]int{} // by the extension of the file that has the link
	require.NoError(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			name := entry.Name()
			hidden := strings.HasPrefix(name, ".") && name != ".github"
			if path != root && (hidden || name == "bin" || name == "testdata" || name == "node_modules") {
				return filepath.SkipDir
			}
			return nil
		}

		links := namedPage
		base := root
		extension := filepath.Ext(path)
		switch {
		case extension == ".md":
			links = markdownLink
			base = filepath.Dir(path)
		case !slices.Contains([]string{".go", ".yaml", ".yml", ".tpl"}, extension), strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}

		for _, link := range links.FindAllStringSubmatch(string(text), -1) {
			followed[extension]++
			file, heading, _ := strings.Cut(link[1], "#")
			to := path
			if file != "" {
				to = filepath.Join(base, filepath.FromSlash(file))
			}
			if _, err = os.Stat(to); err != nil { // a link may also lead to a directory
				t.Errorf("%s links to %s: %v", path, link[1], err)
			} else if heading != "" && !slices.Contains(headings(t, to), heading) {
				t.Errorf("%s links to %s: the page has no such heading", path, link[1])
			}
		}
		return nil
	}))
	for _, extension := range []string{".md", ".go", ".yaml"} {
		require.Greater(t, followed[extension], 20, extension)
	}
}

// headings returns the anchors of a document's headings.
func headings(t *testing.T, path string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	var all []string
	for _, m := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(string(text), -1) {
		kept := regexp.MustCompile("[^a-z0-9 _-]").ReplaceAllString(strings.ToLower(m[1]), "")
		all = append(all, strings.ReplaceAll(kept, " ", "-"))
	}
	return all
}
