package cli

import (
	"errors"
	"net/url"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/internal/cmdline"
)

// givenFlags adds the flags with which the operator has reached the API to the commands that the CLI prints, so that
// those commands work when they are pasted. The server does not know these flags.
type givenFlags struct {
	names, values []string
	commands      map[string]*pflag.FlagSet // the commands that call the API, by their path
}

func newGivenFlags(cmd *cobra.Command) *givenFlags {
	given := &givenFlags{commands: map[string]*pflag.FlagSet{}}
	for _, name := range []string{"config", "api", "api-ca", "token-file"} {
		if !cmd.Flags().Changed(name) {
			continue
		}
		value := flagText(cmd, name)
		if name == "api" {
			value = withoutCredentials(value)
		}
		if value != "" {
			given.names = append(given.names, name)
			given.values = append(given.values, value)
		}
	}
	given.addCommands(cmd.Root())
	return given
}

// withoutCredentials removes the user and the password from a value of --api.
func withoutCredentials(address string) string {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	parsed, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return parsed.Scheme + "://" + parsed.Host + parsed.EscapedPath()
}

func (g *givenFlags) addCommands(cmd *cobra.Command) {
	if cmd.Flags().Lookup("api") != nil && cmd.Name() != "gateway" { // a gateway must not get the operator's token
		g.commands[cmd.CommandPath()] = cmd.Flags()
	}
	for _, child := range cmd.Commands() {
		g.addCommands(child)
	}
}

// addTo returns a command line with those of the flags that its command takes.
func (g *givenFlags) addTo(line string) string {
	for path, takes := range g.commands {
		if !strings.HasPrefix(line+" ", path+" ") {
			continue
		}
		for i, name := range g.names {
			if takes.Lookup(name) != nil {
				line = cmdline.WithFlag(line, name, g.values[i])
			}
		}
	}
	return line
}

// addToError completes the commands in the message of an error.
func (g *givenFlags) addToError(err error) error {
	if err == nil {
		return nil
	}
	if joined, ok := err.(interface{ Unwrap() []error }); ok && errors.Join(joined.Unwrap()...).Error() == err.Error() {
		var each []error // the CLI prints each on its own line
		for _, one := range joined.Unwrap() {
			each = append(each, g.addToError(one))
		}
		return errors.Join(each...)
	}

	message := cmdline.Rewrite(err.Error(), g.addTo)
	if message == err.Error() {
		return err
	}
	return &rewordedError{message, err}
}

// rewordedError is an error with another message.
type rewordedError struct {
	message string
	cause   error
}

func (e *rewordedError) Error() string { return e.message }

func (e *rewordedError) Unwrap() error { return e.cause }
