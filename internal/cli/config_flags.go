package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// settingFlags holds the flags that override keys of the configuration file. The keys declare their flags in struct tags
// (see package config).
type settingFlags struct {
	set      *pflag.FlagSet
	config   string
	keyFlags []string // the registered flags that load applies
	readErrs []error  // a *yamlconf.DecodeError for each section whose properties file could not be read
}

// flagKey is a key with the name of its flag.
type flagKey struct {
	config.Key

	flag string
}

// flagKeys returns the keys that have a flag, with their defaults. The result is cached, because nearly every command
// registers some of these flags, and all commands are built at each start.
var flagKeys = sync.OnceValue(func() (keys []flagKey) {
	for _, k := range new(config.DefaultForRun()).Keys() {
		if name, _, _ := k.Flag(); name != "" {
			keys = append(keys, flagKey{k, name})
		}
	}
	return keys
})

// clusterFlags registers --config and the flags of the two clusters. Struct tags cannot declare these flags, because
// both clusters have the same type.
func (f *settingFlags) clusterFlags(cmd *cobra.Command) {
	f.set = cmd.Flags()
	f.set.StringVar(&f.config, "config", "", "YAML configuration `FILE`; flags override it")
	for _, role := range []string{cluster.RoleSource, cluster.RoleTarget} {
		f.set.String(role, "", "bootstrap servers of the "+role+" cluster, as `HOST:PORT,...`")
		f.set.String(role+"-config", "", "Kafka client properties `FILE` for the "+role+" (TLS, SASL)")
		f.set.String(role+"-proxy", "", "`URL` of the http://, https:// or socks5:// proxy through which the "+role+" is reached")
		f.set.String(role+"-registry", "", "`URL` of the "+role+"'s schema registry; schemas are synced if both clusters have one")
		f.set.String(role+"-name", role, "`NAME` of the "+role+" cluster, used in metrics, logs and the {"+role+"} placeholder")
	}
}

// registerAll registers the flags of the clusters and of all keys.
func (f *settingFlags) registerAll(cmd *cobra.Command) {
	f.clusterFlags(cmd)
	for _, k := range flagKeys() {
		f.register(cmd, k.flag)
	}
}

// register registers the named flags of configuration keys.
func (f *settingFlags) register(cmd *cobra.Command, names ...string) {
	f.set = cmd.Flags()
	f.keyFlags = append(f.keyFlags, names...)
	addKeyFlags(cmd, names...)
}

// addKeyFlags defines the named flags of configuration keys. applyKeyFlags reads them.
func addKeyFlags(cmd *cobra.Command, names ...string) {
	for _, key := range flagKeys() {
		if slices.Contains(names, key.flag) {
			addKeyFlag(cmd, key.Key)
		}
	}
}

// addKeyFlag defines the flag of a key. The current value of the key is the default in the help text.
func addKeyFlag(cmd *cobra.Command, key config.Key) {
	name, placeholder, help := key.Flag()
	if placeholder != "" {
		help = strings.Replace(help, placeholder, "`"+placeholder+"`", 1)
	}

	set := cmd.Flags()
	switch field := key.Field().(type) {
	case *string:
		set.String(name, *field, help)
	case *bool:
		set.Bool(name, *field, help)
	case *int:
		set.Int(name, *field, help)
	case *yamlconf.Duration:
		set.Duration(name, field.Duration(), help)
	case *yamlconf.Bytes: // parsed later, so that an invalid size is reported together with the other errors
		set.String(name, strings.TrimPrefix(field.String(), "0"), help)
	case *config.Addresses, *cluster.Proxy:
		set.String(name, "", help)
	case *[]string, *config.AddressLimits:
		set.StringArray(name, nil, help)
	default:
		panic(fmt.Sprintf("BUG: the flag --%s has the unsupported type %T", name, field))
	}

	if words := key.Choices(); len(words) > 0 {
		choices(cmd, name, words...)
	}
}

// applyKeyFlags overrides the keys whose flags are named and were set on the command line.
func applyKeyFlags(set *pflag.FlagSet, keys []config.Key, names ...string) error {
	var errs []error
	for _, key := range keys {
		if name, _, _ := key.Flag(); slices.Contains(names, name) {
			errs = append(errs, applyKeyFlag(set, key))
		}
	}
	return errors.Join(errs...)
}

// applyKeyFlag overrides a key if its flag was set on the command line.
func applyKeyFlag(set *pflag.FlagSet, key config.Key) (err error) {
	name, _, _ := key.Flag()
	if !set.Changed(name) {
		return nil
	}

	value := set.Lookup(name).Value
	repeated, _ := value.(pflag.SliceValue) // GetStringArray would drop a single empty value
	switch field := key.Field().(type) {    // the getters cannot fail, because addKeyFlag has used the same types
	case *string:
		*field = value.String()
	case *bool:
		*field, _ = set.GetBool(name)
	case *int:
		*field, _ = set.GetInt(name)
	case *yamlconf.Duration:
		duration, _ := set.GetDuration(name)
		*field = yamlconf.Duration(duration)
	case *yamlconf.Bytes:
		if err = field.Set(value.String()); err != nil {
			return config.InvalidValue("--"+name, value.String(), withoutValue(err))
		}
	case *cluster.Proxy:
		*field = cluster.Proxy(value.String())
	case *config.Addresses:
		*field = splitList(value.String())
	case *[]string:
		*field = splitAll(repeated.GetSlice())
	case *config.AddressLimits:
		*field, err = config.ParseAddressLimits(repeated.GetSlice())
	}
	return err
}

// load returns the effective configuration of the command run, and all errors in the file and the flags.
func (f *settingFlags) load() (config.File, error) {
	return f.loadFor(config.DefaultForRun(), validateRun)
}

// loadAny is like load, but also accepts the configuration file of a worker or controller. Such a file need not list
// topics, because operators can add them through the API.
func (f *settingFlags) loadAny() (config.File, error) {
	if defaults, separate := f.defaults(); separate {
		return f.loadFor(defaults, validateSettings)
	}
	return f.load()
}

// loadFile reads and validates the configuration file of any program, for a command that has no flags for its keys.
func loadFile(path string) (config.File, error) {
	f := settingFlags{set: pflag.NewFlagSet("", pflag.ContinueOnError), config: path}
	file, err := f.loadAny()
	return file, config.WithoutFlags(err)
}

// defaults returns the defaults of the program that the configuration file is for. separate is true if the file can be
// for a worker or controller, because it names ZooKeeper or the Kafka backend.
func (f *settingFlags) defaults() (_ config.File, separate bool) {
	var named config.File
	if f.config != "" {
		_ = config.LoadInto(f.config, &named) // loadFor reports the errors
	}
	c := &named.Coordination
	if c.Backend == config.BackendZooKeeper || c.Backend == "" && c.ZooKeeper != "" {
		return config.Default(), true
	}
	return config.DefaultForRun(), named.Coordination.OnKafka()
}

// loadFor starts from the given defaults, applies the configuration file and then the flags, and validates the result.
// It returns the configuration even if there are errors.
func (f *settingFlags) loadFor(file config.File, validateFile func(*config.File) error) (config.File, error) {
	var fileErr error
	f.readErrs = nil
	if f.config != "" {
		fileErr = file.Load(f.config)
	}
	flagErr := errors.Join(f.applyCluster(&file.Route.Source, cluster.RoleSource),
		f.applyCluster(&file.Route.Target, cluster.RoleTarget),
		applyKeyFlags(f.set, file.Keys(), f.keyFlags...))
	if f.isSet("state") && file.Offsets.Dir == "" { // for example, an unset shell variable, which must not select Kafka
		flagErr = errors.Join(flagErr, config.InvalidValue("--state", "", "must be set to a directory"))
	}
	file.SelectBackend()
	// An empty rename template keeps the topic names. Replace it with the equivalent explicit template, so that the
	// printed configuration shows this.
	if file.Route.Topics.Rename == "" {
		file.Route.Topics.Rename = handler.DefaultConfig().Rename
	}
	// Report parse errors and validation errors together. Do not report a value as missing if it may be in a part of
	// the file that could not be parsed.
	validationErr := config.DropFollowUpErrors(validateFile(&file), errors.Join(append(f.readErrs, fileErr)...))
	return file, errors.Join(fileErr, flagErr, validationErr)
}

func (f *settingFlags) isSet(name string) bool { return f.set.Changed(name) }

// text returns the value of a flag that has been registered.
func (f *settingFlags) text(name string) string { return f.set.Lookup(name).Value.String() }

// applyCluster applies the flags --ROLE, --ROLE-name, --ROLE-proxy, --ROLE-registry and --ROLE-config. The bootstrap
// flag overrides the properties file.
func (f *settingFlags) applyCluster(c *cluster.Config, role string) error {
	if f.isSet(role) {
		c.Bootstrap = splitList(f.text(role))
	}
	if f.isSet(role + "-name") {
		c.Name = f.text(role + "-name")
	}
	if f.isSet(role + "-proxy") {
		c.Proxy = cluster.Proxy(f.text(role + "-proxy"))
	}
	if f.isSet(role + "-registry") {
		c.SchemaRegistry.URL = cluster.RegistryURL(f.text(role + "-registry"))
	}
	if !f.isSet(role + "-config") {
		return nil
	}
	unreadable, err := applyProperties(c, role+"-config", f.text(role+"-config"), f.isSet(role))
	if unreadable {
		f.readErrs = append(f.readErrs, &yamlconf.DecodeError{Key: "route." + role})
	}
	return err
}

// applyProperties replaces the settings of a cluster with those in the Kafka client properties file of a flag. The
// cluster keeps its bootstrap servers if keepServers is true, or if the file has none. It always keeps its proxy and
// its schema registry, for which Kafka has no properties.
func applyProperties(c *cluster.Config, flag, file string, keepServers bool) (unreadable bool, _ error) {
	properties, err := javaprops.Load(file)
	if err != nil {
		return true, config.InvalidValue("--"+flag, file, err.Error())
	}
	read, err := javaprops.ToConfig(c.Name, properties)
	if len(read.Bootstrap) == 0 || keepServers {
		read.Bootstrap = c.Bootstrap
	}
	if err != nil { // keep the bootstrap servers, so that they are not also reported as missing
		c.Bootstrap = read.Bootstrap
		return false, config.PrefixEach(err, "--"+flag+" "+file+": ")
	}
	read.Proxy = c.Proxy
	read.SchemaRegistry = c.SchemaRegistry
	*c = read
	return false, nil
}

func splitAll(lists []string) []string {
	var all []string
	for _, list := range lists {
		all = append(all, config.SplitPatterns(list)...)
	}
	return all
}

// splitList splits text at commas. It keeps empty items, so that validation can report them.
func splitList(text string) []string {
	if text == "" {
		return nil
	}
	parts := strings.Split(text, ",")
	for i := range parts {
		parts[i] = strings.TrimSpace(parts[i])
	}
	return parts
}

// validateRun reports every setting that is invalid for the command run.
func validateRun(s *config.File) error {
	if s.Coordination.OnZooKeeper() {
		return config.InvalidValue("coordination.backend", s.Coordination.Backend,
			"must be kafka or local for `causeway run`; "+
				"with coordination.zookeeper, run causeway-worker and causeway-controller")
	}
	return errors.Join(validateSettings(s), s.EachRoute(requireTopics))
}

// validateSettings reports every setting that is invalid for any program.
func validateSettings(s *config.File) error {
	validateBackend := s.ValidateCoordination
	if s.Coordination.OnDisk() {
		validateBackend = s.ValidateBackend
	}
	return errors.Join(s.ValidateRoute(), s.ValidateMapping(), validateBackend(), s.ValidateWorker(), s.Controller.Validate(),
		s.ValidateOffsets(), s.Log.Validate(), s.Server.Validate())
}

func requireTopics(cfg *config.Route) error {
	if len(cfg.Topics.Include) > 0 {
		return nil
	}
	return config.InvalidValue("route.topics.include", "", "must list at least one topic or pattern")
}
