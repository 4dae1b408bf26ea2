package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/controller/summary"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/backoff"
	"github.com/causeway-mirror/causeway/internal/cmdline"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/printable"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/route"
)

const defaultAPI = "http://127.0.0.1:8080"

// apiFlags are the flags of every command that calls the API of a running mirror.
type apiFlags struct {
	cmd                            *cobra.Command
	url, config, tokenFile, caFile string
	route                          string
	dialTimeout                    time.Duration // 0 for the default
	log                            *config.Log   // the log settings before the flags are applied; nil for the defaults
}

// registerConnection registers the flags that say how to reach the API.
func (f *apiFlags) registerConnection(cmd *cobra.Command) {
	f.cmd = cmd
	set := cmd.Flags()
	set.StringVar(&f.url, "api", cmp.Or(os.Getenv("CAUSEWAY_API"), defaultAPI),
		"`URL` of the running mirror's API (or CAUSEWAY_API)")
	set.StringVar(&f.tokenFile, "token-file", os.Getenv("CAUSEWAY_TOKEN_FILE"),
		"`FILE` that contains the API's bearer token (or CAUSEWAY_TOKEN_FILE)")
	set.StringVar(&f.caFile, "api-ca", "",
		"PEM `FILE` of the CA certificates that verify the API's certificate (default: the system's CAs)")
	// Keep the help text independent of the environment.
	cmd.Flag("api").DefValue, cmd.Flag("token-file").DefValue = defaultAPI, ""
}

func (f *apiFlags) register(cmd *cobra.Command) {
	f.registerConnection(cmd)
	set := cmd.Flags()
	set.StringVar(&f.config, "config", "",
		"the mirror's configuration `FILE`, which supplies the API address, token file and CA; flags override it")
	set.StringVar(&f.route, "route", "", "`NAME` of the route; optional if there is only one route")
	addKeyFlags(cmd, "log-level", "log-format")
}

// withClient makes cmd a command that calls the API: it registers the API flags and sets RunE.
func withClient(cmd *cobra.Command, run func(ctx context.Context, c *client.Client, args []string) error) {
	var flags apiFlags
	flags.register(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		c, err := flags.open()
		if err != nil {
			return withExitCode(cmd.Context(), err)
		}
		defer c.Close()
		given := newGivenFlags(cmd)
		err = run(cmd.Context(), c.Completing(given.addTo), args)
		err = showRefusal(cmd.ErrOrStderr(), err, wantsReasons(cmd), summary.Context{})
		return withExitCode(cmd.Context(), given.addToError(err))
	}
}

// open returns an API client. For flags that are not set, it uses the values from the mirror's configuration file.
func (f *apiFlags) open() (*client.Client, error) {
	isSet := f.cmd.Flags().Changed
	file := config.DefaultForRun()
	address, err := f.address()
	if os.Getenv("CAUSEWAY_API") != "" {
		file.Server.Listen = "" // the variable takes precedence over the default, but not over an address in the file
	}
	if f.config != "" {
		if fileErr := file.Load(f.config); fileErr != nil {
			return nil, fileErr
		}
		if !isSet("api") && file.Server.Listen != "" {
			address, err = localAPI(&file)
		}
		if !isSet("token-file") {
			f.tokenFile = cmp.Or(file.Server.Auth.TokenFile, f.tokenFile, readableOperatorToken(&file.Server.Auth))
		}
		if !isSet("api-ca") {
			f.caFile = file.Server.TLS.CAFile
		}
	}

	file.Log = config.Default().Log // the log section of the file is for the mirror
	if f.log != nil {
		file.Log = *f.log
	}
	logErr := errors.Join(applyKeyFlags(f.cmd.Flags(), file.Keys(), "log-level", "log-format"), file.Log.Validate())
	roots, caErr := network.ReadCertPool(f.caFile)
	if caErr != nil {
		caErr = config.Unreadable("--api-ca", f.caFile, caErr)
	}
	if err = errors.Join(err, caErr, logErr, f.checkRoute()); err != nil {
		return nil, err
	}

	token := func() (string, error) { return config.ReadToken("--token-file", f.tokenFile) }
	cfg := client.Config{URL: address, Token: token, RootCAs: roots, DialTimeout: f.dialTimeout}
	c := client.New(cfg, file.Log.Logger("causeway", f.cmd.ErrOrStderr()))
	c.Route = f.route
	return c, nil
}

// readableOperatorToken returns the default of server.auth.token_file, or "" if the user cannot read that file. A request
// may succeed without a token.
func readableOperatorToken(auth *config.ServerAuth) string {
	path := auth.OwnTokenFile()
	if _, err := config.ReadToken("server.auth.tokens", path); err != nil {
		return ""
	}
	return path
}

// checkRoute rejects a value of --route that includes a direction.
func (f *apiFlags) checkRoute() error {
	if err := route.CheckReservedName(f.route); err != nil {
		return config.InvalidValue("--route", f.route, err.Error())
	}
	return nil
}

// address returns the value of --api as a URL.
func (f *apiFlags) address() (string, error) {
	base := strings.TrimRight(f.url, "/")
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	u, err := url.Parse(base)
	if err != nil || u.Host == "" || u.RawQuery != "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("--api %q: must be a URL such as %s", redact.URL(f.url), defaultAPI)
	}
	return base, nil
}

// localAPI returns the API URL of a mirror that runs on this host with the given configuration.
func localAPI(s *config.File) (string, error) {
	host, port, err := net.SplitHostPort(s.Server.Listen)
	if err != nil {
		return "", config.InvalidValue("server.listen", s.Server.Listen, "must be HOST:PORT or :PORT")
	}
	if ip := net.ParseIP(host); host == "" || (ip != nil && ip.IsUnspecified()) {
		host = "127.0.0.1"
	}
	scheme := "http://"
	if s.Server.TLS.Enabled() {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, port), nil
}

const clearScreen = "\x1b[H\x1b[2J"

// watchInterval is the interval of --watch. Tests shorten it.
var watchInterval = 2 * time.Second

// query is a command that reads a value from the API and prints it as a table, JSON or YAML, once or with --watch.
type query[T any] struct {
	use, short string
	flags      func(set *pflag.FlagSet) // registers additional flags; may be nil
	get        func(ctx context.Context, c *client.Client, args []string) (T, error)
	table      func(t *table, value T)
	verdict    func(value T) error // decides on the exit code after the value was printed; may be nil
}

func (q query[T]) command() *cobra.Command {
	cmd := &cobra.Command{Use: q.use, Short: q.short, Args: argsFromUsage}
	var out output
	out.flag(cmd)
	watching := cmd.Flags().Bool("watch", false, "refresh the output every 2s until interrupted")
	if q.flags != nil {
		q.flags(cmd.Flags())
	}

	withClient(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		stdout := cmd.OutOrStdout()
		show := func() error {
			value, err := q.get(ctx, c, args)
			if err != nil {
				return err
			}
			err = out.print(stdout, value, func(t *table) { q.table(t, value) })
			if err != nil || q.verdict == nil {
				return err
			}
			return q.verdict(value)
		}
		if !*watching {
			return show()
		}
		watch(ctx, stdout, out, show)
		return nil
	})
	return cmd
}

// watch calls the show function periodically until ctx ends.
func watch(ctx context.Context, stdout io.Writer, out output, show func() error) {
	for again := true; again; again = backoff.Sleep(ctx, watchInterval) {
		if isTerminal(stdout) {
			fmt.Fprint(printable.Raw(stdout), clearScreen)
		} else if out == "table" { // a separator would break JSON and YAML parsers
			fmt.Fprintf(stdout, "--- %s\n", time.Now().Format(time.RFC3339))
		}
		if err := show(); err != nil && ctx.Err() == nil {
			fmt.Fprintln(stdout, redact.Text(printable.Sentence(err.Error()))) // the mirror may be restarting
		}
	}
}

// mutation is a command that changes something through the API, or writes a file, and prints the result as one line.
type mutation struct {
	use, short   string
	warning      string                   // what the command loses or ends; if it is set, the user must confirm the command
	args         cobra.PositionalArgs     // if nil, argsFromUsage
	flags        func(cmd *cobra.Command) // registers additional flags; may be nil
	takesYes     bool                     // --yes is allowed although there is no warning, because the related commands need it
	severalLines bool                     // the result has one line for each partition or warning
	// do returns the result, or "" if it has printed the output itself.
	do func(ctx context.Context, c *client.Client, args []string) (done string, err error)
}

func (v mutation) command() *cobra.Command {
	cmd := &cobra.Command{Use: v.use, Short: v.short, Long: v.warning, Args: v.args}
	if v.args == nil {
		cmd.Args = argsFromUsage
	}
	var out output
	out.flag(cmd)
	var confirm prompt
	if v.warning != "" || v.takesYes {
		confirm.register(cmd)
	}

	if v.takesYes {
		cmd.Flag("yes").Usage = "has no effect, because the command never asks for confirmation"
	}

	withClient(cmd, func(ctx context.Context, c *client.Client, args []string) error {
		if v.warning != "" && !confirm.yes {
			fmt.Fprintln(printable.Raw(cmd.ErrOrStderr()), v.warning)
			if err := confirm.ask(ctx, cmd.ErrOrStderr(), "Continue?"); err != nil {
				return err
			}
		}
		done, err := v.do(ctx, c, args)
		if err != nil || done == "" {
			return err
		}
		done = cmdline.Rewrite(done, c.Complete)
		if v.severalLines {
			return out.message(cmd.OutOrStdout(), strings.Split(done, "\n")...)
		}
		return out.message(cmd.OutOrStdout(), done)
	})
	if v.flags != nil {
		v.flags(cmd)
	}
	return cmd
}

// plainPost returns the function mutation.do of a command that sends one request without a body. The command's only
// argument replaces %s in the path.
func plainPost(path, done string) func(context.Context, *client.Client, []string) (string, error) {
	return func(ctx context.Context, c *client.Client, args []string) (string, error) {
		return args[0] + ": " + done, c.Send(ctx, http.MethodPost, fmt.Sprintf(path, url.PathEscape(args[0])), nil, nil)
	}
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

// number returns the parser of an integer flag with a minimum value.
func number(value *int32, minimum int64) func(string) error {
	return func(text string) error {
		v, err := strconv.ParseInt(text, 10, 32)
		if errors.Is(err, strconv.ErrRange) {
			return errors.New("is out of range")
		}
		if err != nil || v < minimum {
			return fmt.Errorf("must be an integer of at least %d", minimum)
		}
		*value = int32(v)
		return nil
	}
}
