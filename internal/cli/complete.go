package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/cutover"
	"github.com/causeway-mirror/causeway/internal/api"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/events"
	"github.com/causeway-mirror/causeway/internal/selection"
	"github.com/causeway-mirror/causeway/internal/status"
)

const choicesAnnotation = "choices"

// completionTimeout limits the requests of one completion, because the shell is blocked meanwhile. Tests extend it.
var completionTimeout = time.Second

// flagLists names the list of the API that has the values of a flag.
var flagLists = map[string]string{
	"route":  "routes",
	"like":   "routes",
	"topic":  "topics",
	"topics": "topics",
	"group":  "groups",
	"worker": "workers",
}

// argumentLists names the list that has the argument of a command, unless that list has the name of the command's parent.
var argumentLists = map[string]string{"add TOPIC": "excluded-topics", "list TOPIC": "topics", "retry TOPIC": "topics"}

// choices sets the values of a flag for shell completion.
func choices(cmd *cobra.Command, flag string, words ...string) {
	cmd.Flag(flag).Annotations = map[string][]string{choicesAnnotation: words}
}

// registerCompletions passes the completions of a command and of its subcommands to cobra. Cobra keeps them in a global
// map, which would keep all commands of every call of Run in memory. Only a completion request may therefore call this
// function.
func registerCompletions(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(f.Usage, "`FILE`") && !strings.Contains(f.Usage, "`DIR`") { // the shell completes paths
			// The flag is new.
			_ = cmd.RegisterFlagCompletionFunc(f.Name, complete(func([]string) []string { return flagChoices(cmd, f) }))
		}
	})
	if _, argument, _ := strings.Cut(cmd.Use, " "); argument != "FILE" && cmd.ValidArgs == nil {
		cmd.ValidArgsFunction = complete(func(args []string) []string {
			if argument == "" || len(args) > 0 {
				return nil
			}
			return namesInMirror(cmd, cmp.Or(argumentLists[cmd.Use], cmd.Parent().Name()))
		})
	}
	for _, child := range cmd.Commands() {
		registerCompletions(child)
	}
}

// complete offers the candidates for the last element of a comma-separated list.
func complete(candidates func(args []string) []string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, typed string) (words []string, _ cobra.ShellCompDirective) {
		earlier := typed[:strings.LastIndex(typed, ",")+1]
		for _, name := range candidates(args) {
			// Any Kafka client can choose a group name. A shell prints the candidates, and may expand them.
			if strings.HasPrefix(earlier+name, typed) && cmdline.Quote(name) == name {
				words = append(words, earlier+name)
			}
		}
		slices.Sort(words)
		return slices.Compact(words), cobra.ShellCompDirectiveNoFileComp
	}
}

func flagChoices(cmd *cobra.Command, f *pflag.Flag) []string {
	switch {
	case f.Name == "accept":
		return namesOf(status.Risks(), func(r *status.RiskInfo) string { return string(r.Risk) })
	case f.Name == "type":
		return namesOf(events.Types(), func(t *events.Type) string { return string(*t) })
	case f.Name == "to" && cutover.Kind(cmd.Name()).HasDestination():
		return namesInMirror(cmd, "clusters")
	case flagLists[f.Name] != "" && cmd.Flag("api") != nil:
		return namesInMirror(cmd, flagLists[f.Name])
	}
	return f.Annotations[choicesAnnotation]
}

// namesInMirror returns the names in a list of the selected routes. It ignores errors, because a shell cannot show them.
func namesInMirror(cmd *cobra.Command, list string) []string {
	flags := apiFlags{
		cmd:       cmd,
		url:       flagText(cmd, "api"),
		config:    flagText(cmd, "config"),
		route:     flagText(cmd, "route"),
		tokenFile: flagText(cmd, "token-file"),
		caFile:    flagText(cmd, "api-ca"),
	}

	c, err := flags.open()
	if err != nil {
		return nil
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()

	if list == "clusters" {
		selected, _ := selectedRoutes(ctx, c)
		sources := namesOf(selected.Routes, func(r *api.RouteInfo) string { return r.Source })
		return append(sources, namesOf(selected.Routes, func(r *api.RouteInfo) string { return r.Target })...)
	}
	found, _ := readRoutes(ctx, c, func(c *client.Client) ([]string, error) {
		if list == "routes" {
			return []string{c.Route}, nil
		}
		return listNames(ctx, c, list)
	})
	return namesOf(found.items, func(r *routed[string]) string { return r.item })
}

// listNames returns the names of the items in a list of the API, such as "topics".
func listNames(ctx context.Context, c *client.Client, list string) ([]string, error) {
	type item struct{ ID, Group, Topic string }
	items, err := client.All[item](ctx, c, "/api/v1/"+list, nil)
	items = slices.DeleteFunc(items, func(i item) bool { return selection.Internal(i.Topic) }) // no command accepts these
	return namesOf(items, func(i *item) string { return cmp.Or(i.ID, i.Group, i.Topic) }), err
}

func namesOf[T any](items []T, name func(*T) string) []string {
	names := make([]string, len(items))
	for i := range items {
		names[i] = name(&items[i])
	}
	return names
}

// flagText returns the value of a flag that the command has.
func flagText(cmd *cobra.Command, name string) string { return cmd.Flag(name).Value.String() }
