package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/network"
	"github.com/causeway-mirror/causeway/internal/redact"
)

const defaultAPI = "http://127.0.0.1:8080"

// apiFlags are the flags of every command that calls the API of a running mirror.
type apiFlags struct {
	cmd                            *cobra.Command
	url, config, tokenFile, caFile string
	route                          string
}

// registerConnection registers the flags that say how to reach the API.
func (f *apiFlags) registerConnection(cmd *cobra.Command) {
	f.cmd = cmd
	set := cmd.Flags()
	set.StringVar(&f.url, "api", cmp.Or(os.Getenv("CAUSEWAY_API"), defaultAPI), "`URL` of the running mirror's API (or CAUSEWAY_API)")
	set.StringVar(&f.tokenFile, "token-file", os.Getenv("CAUSEWAY_TOKEN_FILE"), "`FILE` that contains the API's bearer token (or CAUSEWAY_TOKEN_FILE)")
	set.StringVar(&f.caFile, "api-ca", "", "PEM `FILE` of the CA certificates that verify the API's certificate (default: the system's CAs)")
	cmd.Flag("api").DefValue, cmd.Flag("token-file").DefValue = defaultAPI, "" // keep the help text independent of the environment
}

func (f *apiFlags) register(cmd *cobra.Command) {
	f.registerConnection(cmd)
	set := cmd.Flags()
	set.StringVar(&f.config, "config", "", "the mirror's configuration `FILE`, which supplies the API address, token file and CA; flags override it")
	set.StringVar(&f.route, "route", "", "`NAME` of the route; optional if there is only one route")
	addKeyFlags(cmd, "log-level", "log-format")
	cmd.Flag("log-level").Usage += "; debug logs each HTTP request"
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
		return withExitCode(cmd.Context(), run(cmd.Context(), c, args))
	}
}

// open returns an API client. For flags that are not set, it uses the values from the mirror's configuration file.
func (f *apiFlags) open() (*client.Client, error) {
	isSet, s := f.cmd.Flags().Changed, config.DefaultForRun()
	address, err := f.address()
	if f.config != "" {
		if fileErr := s.Load(f.config); fileErr != nil {
			return nil, fileErr
		}
		if !isSet("api") {
			address, err = localAPI(&s)
		}
		if !isSet("token-file") {
			f.tokenFile = cmp.Or(s.Server.Auth.TokenFile, f.tokenFile)
		}
		if !isSet("api-ca") {
			f.caFile = s.Server.TLS.CAFile
		}
	}
	s.Log = config.Default().Log // the log section of the file is for the mirror
	logErr := errors.Join(applyKeyFlags(f.cmd.Flags(), &s, "log-level", "log-format"), s.ValidateLog())
	roots, caErr := network.ReadCertPool(f.caFile)
	if caErr != nil {
		caErr = config.Unreadable("--api-ca", f.caFile, caErr)
	}
	if err = errors.Join(err, caErr, logErr); err != nil {
		return nil, err
	}
	token := func() (string, error) { return config.ReadToken("--token-file", f.tokenFile) }
	c := client.New(client.Config{URL: address, Token: token, RootCAs: roots}, s.Logger("causeway", f.cmd.ErrOrStderr()))
	c.Route = f.route
	return c, nil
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
