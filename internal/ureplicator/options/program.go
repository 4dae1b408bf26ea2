package options

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/program"
	"github.com/causeway-mirror/causeway/internal/ureplicator/federation"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// Program is the command line of one of uReplicator's three programs.
type Program struct {
	Name string

	options []option
	flags   []string               // the options that take no value
	isYAML  func(path string) bool // reports whether a lone -config names a YAML file, and not a properties file
	convert func(v *values, f *config.File) (federation.Process, error)
}

// Result is a converted command line.
type Result struct {
	File       *config.File       // already validated
	Warnings   []string           // for the log
	Federation federation.Process // nil unless the process belongs to a federated deployment
}

// Native is a command line without uReplicator's options.
type Native struct {
	Config     string // the path of a YAML configuration
	Listen, ID string // they replace the values of the file, unless they are empty
}

// ParseNative reads a command line that has --config with a YAML file, and at most --listen and --id. If ok is false, the
// caller passes the command line to Parse.
func (p Program) ParseNative(args []string) (native Native, ok bool) {
	set := flag.NewFlagSet(p.Name, flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.StringVar(&native.Config, "config", "", "")
	set.StringVar(&native.Listen, "listen", "", "")
	set.StringVar(&native.ID, "id", "", "")
	if set.Parse(args) != nil || set.NArg() > 0 {
		return Native{}, false
	}
	return native, native.Config != "" && p.isYAML(native.Config)
}

// Parse converts uReplicator's options, and the files that they name. It reports all errors at once. The error wraps
// program.ErrUsage if the command line is malformed.
func (p Program) Parse(args []string) (Result, error) {
	given, err := parseArgs(args, p.options, p.flags...)
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", err, program.ErrUsage)
	}
	f := config.Default()
	process, err := p.convert(given, &f)
	if err != nil {
		return Result{}, err
	}
	f.Compat.Unrestricted = true
	f.Compat.NoFlags = true
	f.Compat.TokenOptional = true
	for _, o := range p.options {
		if o.ignored && given.isSet(o.name) {
			given.warn("-%s %s", o.name, o.usage)
		}
	}
	return Result{File: &f, Warnings: given.warnings, Federation: process}, nil
}

// nativeUsage is the start of the help text. Its argument is the name of the program.
const nativeUsage = `usage: %[1]s --config causeway.yaml [--listen HOST:PORT] [--id ID]
  --config FILE       the configuration, which all processes can share (see docs/guides/zookeeper.md)
  --listen HOST:PORT  address of the API, the metrics and the web UI; overrides server.listen
  --id ID             unique ID of this process; overrides worker.id or controller.id
  --version           print the version

To replace a process of uReplicator, pass its options instead:
       %[1]s [-option value]...
`

// Usage returns the help text, with one line per option.
func (p Program) Usage() string {
	var b strings.Builder
	fmt.Fprintf(&b, nativeUsage, p.Name)
	for _, o := range p.options {
		fmt.Fprintf(&b, "  -%-40s %s", o.name, o.usage)
		if o.fallback != "" {
			fmt.Fprintf(&b, " (default %s)", o.fallback)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// The help texts and warnings of the options for features that Causeway does not have.
const (
	noEffect    = "has no effect"
	noGraphite  = noEffect + ": Causeway does not report to Graphite; scrape the Prometheus metrics at /metrics instead"
	noChaperone = noEffect + ": Causeway does not query Chaperone; the workers measure the load of topics instead"
	noGitBackup = noEffect + ": Causeway does not push backups to Git; copy them from the directory -localBackupFilePath instead"
)

// sharedTopics is the option that sets route.topics.shared. It has the name of the flag of `causeway run`.
const sharedTopics = "shared-topics"

// sharedTopicsOption declares sharedTopics. It is on by default, because uReplicator is mostly used to aggregate the
// topics of several clusters.
func sharedTopicsOption() option {
	return option{
		name:     sharedTopics,
		fallback: "true",
		usage:    "other routes or producers also write to the target topics, so they are only copied and have no cutover",
	}
}

// ignored declares an option that is accepted with a warning. key is its name in the properties file, or "".
func ignored(name, key, warning string) option {
	return option{name: name, key: key, usage: warning, ignored: true}
}

// readConfigOption reads the properties file that -config may name. It supplies defaults for the other options.
func readConfigOption(v *values) (err error) {
	if v.text("config") != "" {
		v.file, err = v.properties("config")
	}
	return err
}

// readServer reads the options of the HTTP server of a controller or manager. portOption is the name of the option that
// holds the port.
func readServer(v *values, portOption string, f *config.File) error {
	f.Controller.ID = config.HostName(v.text("instanceId"), "localhost")
	f.Compat.Hostname = config.HostName(v.text("hostname"), "localhost")
	f.Server.AllowedHosts = v.list("allowedHosts")
	hostsErr := config.ValidateHosts("-allowedHosts", f.Server.AllowedHosts)
	tokenErr := readTokenFile(v, "tokenFile", f)
	port, err := strconv.ParseUint(v.text(portOption), 10, 16)
	if err != nil && v.text(portOption) != "" {
		return errors.Join(invalid(portOption, v.text(portOption), "must be a port number"), hostsErr, tokenErr)
	}
	f.Server.Listen = net.JoinHostPort("", strconv.FormatUint(port, 10))
	return errors.Join(hostsErr, tokenErr)
}

// tokenFileUsage is the help text of the option that readTokenFile reads.
const tokenFileUsage = "file with the API token of all processes; without it, other hosts can use only uReplicator's REST API"

// readTokenFile reads the option that sets server.auth.token_file.
func readTokenFile(v *values, name string, f *config.File) error {
	f.Server.Auth.TokenFile = v.text(name)
	_, err := config.ReadToken("-"+name, f.Server.Auth.TokenFile)
	return err
}

// zooKeeperSecurity is the YAML file with the credentials and TLS settings for ZooKeeper. Workers and controllers can
// share one file.
type zooKeeperSecurity struct {
	Coordination config.ZooKeeperSecurity `yaml:"coordination"`
	Offsets      config.ZooKeeperSecurity `yaml:"offsets"`
	// Source and Target are for the ensembles in which the controller looks up Kafka brokers.
	Source config.ZooKeeperSecurity `yaml:"source"`
	Target config.ZooKeeperSecurity `yaml:"target"`
}

// load reads the file, and reports the errors of all its sections at once.
func (s *zooKeeperSecurity) load(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err = yamlconf.Decode(text, s, os.LookupEnv); err != nil {
		return err
	}
	return errors.Join(s.Coordination.Validate("coordination"), s.Offsets.Validate("offsets"),
		s.Source.Validate("source"), s.Target.Validate("target"))
}

// readZooKeeperSecurity reads and validates the file that an option names, if the option is set.
func readZooKeeperSecurity(v *values, name string, f *config.File) (s zooKeeperSecurity, _ error) {
	path := v.text(name)
	if path == "" {
		return s, nil
	}
	err := s.load(path)
	f.Coordination.ZooKeeperSecurity = s.Coordination
	f.Offsets.ZooKeeperSecurity = s.Offsets
	return s, config.PrefixEach(err, fmt.Sprintf("-%s %q: ", name, path))
}
