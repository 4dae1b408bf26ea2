package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/causeway-mirror/causeway/test/kit/testkit"
)

var (
	codeBlock   = regexp.MustCompile("(?s)\n *```(sh|properties|yaml|json)(?: (?:test=)?([a-z0-9.-]+))?\n(.*?\n) *```")
	programName = regexp.MustCompile(`causeway-(worker|controller|manager)\b`)
)

// Document runs the commands of a Markdown file in bash, as a reader would. The fence of a code block names a file
// ("```yaml NAME"), or has a tag by which a test finds the commands ("```sh test=TAG"). Causeway's programs are in the
// PATH, and in the directory bin.
type Document struct {
	Text  string
	Files map[string]string // by name, before the replacements
	Dir   string            // the working directory of the commands, which has the files
	Env   []string          // additional environment variables, as NAME=value
	// Timeout replaces testkit.Timeout for each command, as in Command.
	Timeout time.Duration

	t            testing.TB
	programs     string // the directory of Causeway's programs
	blocks       []shellBlock
	replacements []string
}

type shellBlock struct {
	tag, text string
	used      bool
}

// Step is one command line of a document.
type Step struct {
	Line string
	// Output is the start of the expected output. A document gives it as a comment in the line after the command. For
	// curl, it is the status of the response, a space, and the body.
	Output string
}

// With returns the step with more arguments.
func (s Step) With(arguments string) Step {
	s.Line += " " + arguments
	return s
}

// Replace returns the step with a text replaced in its command line.
func (s Step) Replace(documented, local string) Step {
	s.Line = strings.ReplaceAll(s.Line, documented, local)
	return s
}

// OpenDocument reads a file, whose path is relative to the root of the repository. Call it only from a suite, such as
// test/real/walkthrough. The replacements are pairs of a text in the document, such as a host name, and its local
// equivalent. They apply to the files and to the command lines.
func OpenDocument(t testing.TB, path string, replacements ...string) *Document {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", "..", path))
	require.NoError(t, err)
	d := &Document{Text: string(text), Files: map[string]string{}, Dir: t.TempDir(), t: t}
	for _, match := range codeBlock.FindAllStringSubmatch(d.Text, -1) {
		language := match[1]
		label := match[2]
		content := match[3]
		switch {
		case language == "sh":
			d.blocks = append(d.blocks, shellBlock{tag: label, text: content})
		case label != "":
			d.Files[label] = content
		}
	}

	d.programs = filepath.Dir(testkit.Program(t, "causeway"))
	require.NoError(t, os.Symlink(d.programs, filepath.Join(d.Dir, "bin")))
	d.Replace(replacements...)
	return d
}

// Replace adds replacements, which take precedence over the earlier ones. It writes the files again.
func (d *Document) Replace(replacements ...string) {
	d.t.Helper()
	d.replacements = slices.Concat(replacements, d.replacements)
	for name, text := range d.Files {
		d.WriteFile(name, text)
	}
}

// Localize applies the replacements to a text. The additional replacements take precedence.
func (d *Document) Localize(text string, more ...string) string {
	return strings.NewReplacer(slices.Concat(more, d.replacements)...).Replace(text)
}

// WriteFile adds or replaces a file.
func (d *Document) WriteFile(name, text string) {
	d.t.Helper()
	d.Files[name] = text
	require.NoError(d.t, os.WriteFile(filepath.Join(d.Dir, name), []byte(d.Localize(text)), 0o600))
}

// ReadFile returns a file that a command has written.
func (d *Document) ReadFile(name string) string {
	d.t.Helper()
	text, err := os.ReadFile(filepath.Join(d.Dir, name))
	require.NoError(d.t, err)
	return string(text)
}

// Scripts returns the text of each code block with the tag.
func (d *Document) Scripts(tag string) []string {
	d.t.Helper()
	var scripts []string
	for i := range d.blocks {
		if d.blocks[i].tag == tag {
			d.blocks[i].used = true
			scripts = append(scripts, d.blocks[i].text)
		}
	}
	require.NotEmpty(d.t, scripts, "no code block has test=%s", tag)
	return scripts
}

// Blocks returns the steps of each code block with the tag, and requires that number of blocks.
func (d *Document) Blocks(tag string, count int) [][]Step {
	d.t.Helper()
	scripts := d.Scripts(tag)
	require.Len(d.t, scripts, count, "code blocks with test=%s", tag)
	blocks := make([][]Step, count)
	for i, script := range scripts {
		blocks[i] = d.parse(script)
	}
	return blocks
}

// Block returns the steps of the only code block with the tag.
func (d *Document) Block(tag string) []Step {
	d.t.Helper()
	return d.Blocks(tag, 1)[0]
}

func (d *Document) parse(script string) []Step {
	d.t.Helper()
	var steps []Step
	for line := range strings.Lines(script) {
		line = strings.TrimSpace(line)
		output, isComment := strings.CutPrefix(line, "# ")
		if !isComment {
			require.Regexp(d.t, `^[^#]`, line, "each line must be a command, or the output of the previous command")
			steps = append(steps, Step{Line: line})
			continue
		}
		require.NotEmpty(d.t, steps, "expected output without a command: %s", line)
		previous := &steps[len(steps)-1]
		require.Empty(d.t, previous.Output, "more than one line of expected output: %s", line)
		previous.Output = output
	}
	return steps
}

// Unused returns the tags of the code blocks that the test has not requested, in their order. A block without a tag has
// the empty string.
func (d *Document) Unused() []string {
	var tags []string
	for _, block := range d.blocks {
		if !block.used {
			tags = append(tags, block.tag)
		}
	}
	return tags
}

// Start starts a long-running step in its own directory, with its own copy of the files. The additional replacements
// apply only to this process.
func (d *Document) Start(name string, step Step, more ...string) *Process {
	d.t.Helper()
	script := d.Localize(step.Line, more...)
	p := NewProcess(d.t, name, slices.Concat([]string{"env"}, d.environment(script), []string{"bash", "-ec", script})...)
	require.NoError(d.t, os.Symlink(d.programs, filepath.Join(p.Dir, "bin")))
	for file, text := range d.Files {
		p.WriteFile(file, d.Localize(text, more...))
	}
	p.Start()
	return p
}

// Try runs a command line or a script once. The standard output of a curl command starts with the status of the response.
func (d *Document) Try(line string) Result {
	d.t.Helper()
	arguments, isCurl := strings.CutPrefix(line, "curl ")
	if isCurl {
		Needs(d.t, "curl")
		line = "curl --silent --noproxy '*' --write-out '%{stderr}%{http_code} ' " + arguments
	}
	shell := []string{"bash", "-ec", d.Localize(line)}
	result := Command{Line: shell, Dir: d.Dir, Env: d.environment(line), Timeout: d.Timeout}.Run(d.t)
	if isCurl {
		result.Stdout = result.Stderr + result.Stdout
		result.Stderr = ""
	}
	return result
}

// environment returns the additional environment variables for a script. It builds the programs that the script names.
func (d *Document) environment(script string) []string {
	d.t.Helper()
	for _, name := range programName.FindAllString(script, -1) {
		testkit.Program(d.t, name)
	}
	path := "PATH=" + d.programs + string(os.PathListSeparator) + os.Getenv("PATH")
	return append([]string{path}, d.Env...)
}

// Run runs steps, which must succeed and print their documented output. It returns the standard output of the last one.
func (d *Document) Run(steps ...Step) (stdout string) {
	d.t.Helper()
	for _, step := range steps {
		if strings.HasPrefix(step.Line, "curl ") {
			require.Regexp(d.t, `^[1-5]\d\d\b`, step.Output, "the document gives no status for %s", step.Line)
		}
		testkit.Await(d.t, func() error {
			result := d.Try(step.Line)
			stdout = result.Stdout
			err := step.check(result)
			if !step.repeatable() {
				require.NoError(d.t, err)
			}
			return err
		})
	}
	return stdout
}

func (s Step) check(result Result) error {
	output := result.Stdout + result.Stderr
	if !strings.HasPrefix(output, s.Output) {
		return fmt.Errorf("the output does not start with %q: %s", s.Output, result)
	}
	if s.runs("groups sync") && !strings.Contains(output, ": exact") {
		return fmt.Errorf("the group is not exact: %s", result)
	}
	// A document that expects a problem shows the start of the output.
	if s.runs("status") && s.Output != "" && result.Code == 1 {
		return nil
	}
	return result.Err()
}

// repeatable reports whether a reader would run the step again until it succeeds:
//   - A GET request and `status` show a state that takes time to reach.
//   - After a slow checkpoint commit, `groups sync` correctly reports an earlier offset.
//   - An export is incomplete until the partitions of a topic that was just added have their first checkpoints.
func (s Step) repeatable() bool {
	if strings.HasPrefix(s.Line, "curl ") {
		return !strings.Contains(s.Line, " -X ") && !strings.Contains(s.Line, " -d ")
	}
	return s.runs("status") || s.runs("groups sync") || s.runs("offsets export")
}

// runs reports whether the step is the given command of `causeway`.
func (s Step) runs(command string) bool {
	return strings.HasPrefix(strings.TrimPrefix(s.Line, "bin/"), "causeway "+command)
}
