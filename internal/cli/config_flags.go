package cli

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
)

// settingFlags holds the flags of the commands standalone and run. Flags that are set override the values from the
// configuration file.
type settingFlags struct {
	set      *pflag.FlagSet
	config   string
	readErrs []error // a *conf.DecodeError for each section whose properties file could not be read
	// selectsPerRoute means that the command calls applySelection for each route, so those flags are also valid for a
	// file without the section route.
	selectsPerRoute bool
	routeFlags
	workerFlags
}

// routeFlags holds the flags for the route section of the configuration.
type routeFlags struct {
	source, target             string
	sourceConfig, targetConfig string
	sourceName, targetName     string
	topics, exclude            []string
	groups                     []string
	syncInterval               time.Duration
	start, delivery, isolation string
	rename, targetCodecs       string
	progressGroup              string
	createTopics               bool
	preserveOffsets            bool
	syncACLs                   bool
}

// workerFlags holds the flags that configure the process.
type workerFlags struct {
	state, listen       string
	name, id            string
	streams, fetchers   int
	memory, spillMax    string
	mergeBatches        bool
	linger              time.Duration
	maxRequestSize      string
	commitInterval      time.Duration
	logLevel, logFormat string
}

// clusterFlags registers the flags that select the two clusters and the topics. The verify command uses them too.
func (f *settingFlags) clusterFlags(cmd *cobra.Command) {
	f.set = cmd.Flags()
	f.set.StringVar(&f.config, "config", "", "YAML configuration `FILE`; flags override it")
	f.set.StringVar(&f.source, "source", "", "bootstrap servers of the source cluster, as `HOST:PORT,...`")
	f.set.StringVar(&f.target, "target", "", "bootstrap servers of the target cluster, as `HOST:PORT,...`")
	f.set.StringVar(&f.sourceConfig, "source-config", "", "Kafka client properties `FILE` for the source (TLS, SASL)")
	f.set.StringVar(&f.targetConfig, "target-config", "", "Kafka client properties `FILE` for the target (TLS, SASL)")
	f.set.StringVar(&f.sourceName, "source-name", "source", "`NAME` of the source cluster, used in metrics, logs and the {source} placeholder")
	f.set.StringVar(&f.targetName, "target-name", "target", "`NAME` of the target cluster, used in metrics, logs and the {target} placeholder")
	f.set.StringArrayVar(&f.topics, "topics", nil, "topics to mirror, as `REGEX,...` (RE2; must match the whole name)")
	f.set.StringArrayVar(&f.exclude, "exclude", nil, "topics to exclude, as `REGEX,...` (RE2; must match the whole name)")
	f.set.StringVar(&f.rename, "rename", "{topic}", "`TEMPLATE` for target topic names; can contain {source}, {target} and {topic}")
}

// mirrorFlags registers the flags that only a running mirror needs.
func (f *settingFlags) mirrorFlags(cmd *cobra.Command) {
	d := standaloneDefaults()
	set := cmd.Flags()
	set.StringVar(&f.start, "start", d.Route.Start, "start `POSITION` of the topics found at the first start: earliest, latest, a time (RFC 3339) or a duration ago (24h); "+
		"\"target\" resumes every partition that has no checkpoint after the last record of its target partition")
	set.StringVar(&f.delivery, "delivery", d.Route.Delivery, "delivery `GUARANTEE`: exactly-once, or at-least-once for a target that has no idempotent producers or denies Read")
	set.StringVar(&f.targetCodecs, "target-codecs", "", "compression codecs that the target accepts, as `CODEC,...`; other batches are recompressed with the first one")
	set.StringVar(&f.maxRequestSize, "max-request-size", "", "maximum `SIZE` of a Produce request, including all headers; 0 uses only the broker's limit")
	set.StringVar(&f.isolation, "isolation", d.Route.Isolation, "isolation `LEVEL` for reading the source: read_committed or read_uncommitted")
	set.StringArrayVar(&f.groups, "groups", nil, "consumer groups whose offsets are synced to the target, as `REGEX,...` (RE2; must match the whole name)")
	set.DurationVar(&f.syncInterval, "sync-interval", d.Route.Sync.Groups.Interval.Duration(), "how often the offsets of consumer groups are synced")
	set.StringVar(&f.progressGroup, "progress-group", "", "commit the mirror's progress to this consumer `GROUP` on the source, so that Kafka's tools show its lag")
	set.StringVar(&f.listen, "listen", d.Server.Listen, "`HOST:PORT` to serve the API, metrics and web UI on")
	set.IntVar(&f.streams, "streams", d.Worker.Streams, "number of streams that mirror partitions in parallel")
	set.IntVar(&f.fetchers, "fetchers", d.Worker.Fetchers, "number of fetchers per source broker")
	set.StringVar(&f.memory, "memory", d.Worker.Memory.String(), "memory limit for the process, as a `SIZE` such as 512MiB")
	set.StringVar(&f.spillMax, "spill-max", "", "maximum `SIZE` of the data buffered on disk while the target is unavailable; 0 disables spilling")
	set.BoolVar(&f.mergeBatches, "merge-batches", d.Worker.MergeBatches, "merge consecutive small batches; false keeps the batch boundaries of the source")
	set.DurationVar(&f.linger, "linger", d.Worker.Linger.Duration(), "how long records may wait to share a request; 0 gives the lowest latency")
	set.DurationVar(&f.commitInterval, "commit-interval", d.Worker.CommitInterval.Duration(), "how often checkpoints are committed")
	set.BoolVar(&f.createTopics, "create-topics", d.Route.Topics.Create, "create missing topics on the target")
	set.BoolVar(&f.preserveOffsets, "preserve-offsets", false, "give records the same offsets on the target as on the source, by padding empty target partitions")
	set.BoolVar(&f.syncACLs, "sync-acls", d.Route.Sync.ACLs.Enabled, "copy topic and group ACLs to the target; write permissions are withheld")
	choices(cmd, "start", "earliest", "latest")
	choices(cmd, "delivery", "exactly-once", "at-least-once")
	choices(cmd, "isolation", "read_committed", "read_uncommitted")
}

// deploymentFlags registers the flags that only the Kafka backend uses.
func (f *settingFlags) deploymentFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.name, "name", runDefaults().Coordination.Name, "`NAME` of the deployment of \"causeway run\"; processes with the same name share the work and the state topic")
	cmd.Flags().StringVar(&f.id, "id", "", "`ID` of the process in its deployment (default: the host name and a random suffix)")
}

func (f *settingFlags) logFlags(cmd *cobra.Command) {
	d := standaloneDefaults()
	cmd.Flags().StringVar(&f.logLevel, "log-level", d.Log.Level, "log `LEVEL`: trace, debug, info, warn, error or off")
	cmd.Flags().StringVar(&f.logFormat, "log-format", d.Log.Format, "log `FORMAT`: text or json")
	logChoices(cmd)
}

func logChoices(cmd *cobra.Command) {
	choices(cmd, "log-level", "trace", "debug", "info", "warn", "error", "off")
	choices(cmd, "log-format", "text", "json")
}

// load returns the effective configuration of the standalone command, and all errors in the file and the flags.
func (f *settingFlags) load() (config.File, error) {
	return f.loadFor(standaloneDefaults(), validateStandalone)
}

// loadAny is like load, but also accepts the configuration file of a worker or controller. Such a file has different
// defaults than standalone mode. The flags --name and --id select the defaults of the command run.
func (f *settingFlags) loadAny() (config.File, error) {
	s, err := f.loadFor(standaloneDefaults(), validateAny)
	if s.OnKafka() || f.isSet("name") || f.isSet("id") {
		return f.loadFor(runDefaults(), validateAny)
	}
	if s.Clustered() {
		return f.loadFor(config.Default(), validateAny)
	}
	return s, err
}

// loadFor starts from the given defaults, applies the configuration file and then the flags, and validates the result.
// It returns the configuration even if there are errors.
func (f *settingFlags) loadFor(s config.File, validateFile func(*config.File) error) (config.File, error) {
	var fileErr error
	f.readErrs = nil
	if f.config != "" {
		fileErr = s.Load(f.config)
	}
	flagErr := errors.Join(f.applyClusters(&s), f.applyMirror(&s))
	if s.HasRouteSection() || !f.selectsPerRoute {
		f.applySelection(&s)
	}
	// An empty rename template keeps the topic names. Replace it with the equivalent explicit template, so that the
	// printed configuration shows this.
	if s.Route.Topics.Rename == "" {
		s.Route.Topics.Rename = handler.DefaultConfig().Rename
	}
	// Report parse errors and validation errors together. Do not report a value as missing if it may be in a part of
	// the file that could not be parsed.
	validationErr := config.DropFollowUpErrors(validateFile(&s), errors.Join(append(f.readErrs, fileErr)...))
	return s, errors.Join(fileErr, flagErr, validationErr)
}

func (f *settingFlags) isSet(name string) bool { return f.set.Changed(name) }

// override sets *field to value if the named flag is set.
func override[T any](f *settingFlags, name string, value T, field *T) {
	if f.isSet(name) {
		*field = value
	}
}

func (f *settingFlags) applyClusters(s *config.File) error {
	sourceErr := f.applyCluster(&s.Route.Source, "source", f.source, f.sourceConfig)
	targetErr := f.applyCluster(&s.Route.Target, "target", f.target, f.targetConfig)
	override(f, "source-name", f.sourceName, &s.Route.Source.Name)
	override(f, "target-name", f.targetName, &s.Route.Target.Name)
	override(f, "rename", f.rename, &s.Route.Topics.Rename)
	return errors.Join(sourceErr, targetErr)
}

// applySelection applies the flags that say which topics a route has, and how their offsets relate.
func (f *settingFlags) applySelection(s *config.File) {
	override(f, "topics", splitAll(f.topics), &s.Route.Topics.Include)
	override(f, "exclude", splitAll(f.exclude), &s.Route.Topics.Exclude)
	override(f, "preserve-offsets", f.preserveOffsets, &s.Route.PreserveOffsets)
}

// applyCluster configures a cluster from a properties file, if one is set. The bootstrap flag overrides the file.
func (f *settingFlags) applyCluster(c *cluster.Config, flag, bootstrap, file string) error {
	if f.isSet(flag) {
		c.Bootstrap = splitList(bootstrap)
	}
	if f.isSet(flag + "-config") {
		properties, err := cluster.LoadProperties(file)
		if err != nil {
			f.readErrs = append(f.readErrs, &conf.DecodeError{Key: "route." + flag})
			return config.InvalidValue("--"+flag+"-config", file, err.Error())
		}
		read, err := cluster.FromProperties(c.Name, properties)
		if len(read.Bootstrap) == 0 || f.isSet(flag) {
			read.Bootstrap = c.Bootstrap
		}
		if err != nil { // keep the bootstrap servers, so that they are not also reported as missing
			c.Bootstrap = read.Bootstrap
			return config.PrefixEach(err, "--"+flag+"-config "+file+": ")
		}
		*c = read
	}
	return nil
}

func (f *settingFlags) applyMirror(s *config.File) error {
	override(f, "start", f.start, &s.Route.Start)
	override(f, "delivery", f.delivery, &s.Route.Delivery)
	override(f, "target-codecs", splitList(f.targetCodecs), &s.Route.TargetCodecs)
	override(f, "progress-group", f.progressGroup, &s.Route.ProgressGroup)
	override(f, "isolation", f.isolation, &s.Route.Isolation)
	override(f, "groups", splitAll(f.groups), &s.Route.Sync.Groups.Include)
	override(f, "sync-interval", conf.Duration(f.syncInterval), &s.Route.Sync.Groups.Interval)
	override(f, "state", f.state, &s.Offsets.Dir)
	override(f, "name", f.name, &s.Coordination.Name)
	override(f, "id", f.id, &s.Worker.ID)
	override(f, "listen", f.listen, &s.Server.Listen)
	override(f, "streams", f.streams, &s.Worker.Streams)
	override(f, "fetchers", f.fetchers, &s.Worker.Fetchers)
	override(f, "merge-batches", f.mergeBatches, &s.Worker.MergeBatches)
	override(f, "linger", conf.Duration(f.linger), &s.Worker.Linger)
	override(f, "commit-interval", conf.Duration(f.commitInterval), &s.Worker.CommitInterval)
	override(f, "create-topics", f.createTopics, &s.Route.Topics.Create)
	override(f, "sync-acls", f.syncACLs, &s.Route.Sync.ACLs.Enabled)
	override(f, "log-level", f.logLevel, &s.Log.Level)
	override(f, "log-format", f.logFormat, &s.Log.Format)
	return errors.Join(f.size("memory", f.memory, &s.Worker.Memory), f.size("spill-max", f.spillMax, &s.Worker.Spill.MaxBytes),
		f.size("max-request-size", f.maxRequestSize, &s.Worker.MaxRequestSize))
}

func (f *settingFlags) size(name, text string, field *conf.Bytes) error {
	if !f.isSet(name) {
		return nil
	}
	if err := field.UnmarshalText([]byte(text)); err != nil {
		return config.InvalidValue("--"+name, text, withoutValue(err))
	}
	return nil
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
