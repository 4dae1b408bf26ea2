package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// topicPatterns is the flag --topics of a command that selects some of the mirrored topics. It implements pflag.Value.
type topicPatterns struct {
	texts    []string
	compiled []*selection.Pattern
}

func (p *topicPatterns) flag(set *pflag.FlagSet) {
	set.Var(p, "topics", "source topics, as `REGEX,...` (default: all)")
}

// String implements pflag.Value.
func (p *topicPatterns) String() string { return strings.Join(p.texts, ",") }

// Type implements pflag.Value.
func (*topicPatterns) Type() string { return "stringSlice" }

// Set adds patterns. It rejects an empty one, because an unset shell variable must not select the whole route.
func (p *topicPatterns) Set(list string) error {
	for _, text := range config.SplitPatterns(list) {
		if text == "" {
			return errors.New("has an empty pattern; omit the flag to select the whole route")
		}
		re, err := selection.TopicNames.Compile(text)
		if err != nil {
			return err
		}
		p.texts = append(p.texts, text)
		p.compiled = append(p.compiled, re)
	}
	return nil
}

func (p *topicPatterns) selects(topic string) bool {
	return len(p.compiled) == 0 || slices.ContainsFunc(p.compiled, func(re *selection.Pattern) bool {
		return re.MatchString(topic)
	})
}

// requireMatches returns an error with the status 404 if a pattern matches none of the topics.
func (p *topicPatterns) requireMatches(topics []string) error {
	for i, re := range p.compiled {
		if !slices.ContainsFunc(topics, re.MatchString) {
			return client.NotFound(fmt.Sprintf("--topics %q: matches no mirrored topic", p.texts[i]))
		}
	}
	return nil
}

// requireKnown distinguishes a mistyped pattern from an empty result. Each pattern must match one of the topics that a
// command has found, or a topic in one of the named lists of the API.
func (p *topicPatterns) requireKnown(ctx context.Context, c *client.Client, topics []string, lists ...string) error {
	for _, list := range lists {
		if p.requireMatches(topics) == nil {
			break
		}
		found, err := readRoutes(ctx, c, func(c *client.Client) ([]string, error) { return listNames(ctx, c, list) })
		if err != nil {
			return fmt.Errorf("failed to check --topics: %w", err)
		}
		if found.err != nil {
			return fmt.Errorf("failed to check --topics: %w", found.err)
		}
		topics = append(topics, namesOf(found.items, func(r *routed[string]) string { return r.item })...)
	}
	return p.requireMatches(topics)
}

// argsFromUsage checks that exactly the positional arguments in the command's Use line were passed.
func argsFromUsage(cmd *cobra.Command, args []string) error {
	names := strings.Fields(cmd.Use)[1:]
	for strings.HasSuffix(cmd.Use, "...") && len(names) < len(args) { // the last argument may be repeated
		names = append(names, names[len(names)-1])
	}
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

// flagError rewrites an error of pflag. It names the flag, and suggests the nearest one for a typo. pflag's own messages
// repeat the whole argument, which can hold a secret, as in -pSECRET or ---token=SECRET.
func flagError(cmd *cobra.Command, err error) error {
	if words := cmd.Flags().Args(); cmd.HasSubCommands() && len(words) > 0 {
		return knownCommand(cmd, words) // the subcommand is mistyped, so its flags are unknown here
	}
	if e, ok := errors.AsType[*pflag.NotExistError](err); ok {
		name := e.GetSpecifiedName()
		if e.GetSpecifiedShortnames() != "" {
			return fmt.Errorf("-%s: unknown flag", name)
		}
		var known []string
		cmd.Flags().VisitAll(func(flag *pflag.Flag) { known = append(known, flag.Name) })
		return fmt.Errorf("--%s: unknown flag%s", name, yamlconf.DidYouMean(name, known, "--"))
	}
	if e, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return fmt.Errorf("--%s: requires a value", e.GetFlag().Name)
	}
	if e, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		reason := withoutValue(e.Unwrap())
		if e.GetFlag().Name == "output" && cmd.Flag("file") != nil {
			reason += "; name a file with --file"
		}
		return config.InvalidValue("--"+e.GetFlag().Name, e.GetValue(), reason)
	}
	return errors.New("invalid flag syntax: write --NAME, --NAME=VALUE or -X")
}

// withoutValue returns the reason of a parse error, with the invalid value removed. Use it in messages that already
// quote the value.
func withoutValue(err error) string {
	if invalid, ok := errors.AsType[*yamlconf.ValueError](err); ok {
		return invalid.Reason
	}
	return err.Error()
}
