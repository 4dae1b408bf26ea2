package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/handler"
	"github.com/causeway-mirror/causeway/internal/config/conf"
	"github.com/causeway-mirror/causeway/internal/route"
)

// MinMemory is the lowest allowed value of worker.memory, in bytes. A worker needs this much to process one large
// batch.
const MinMemory = 64 << 20

// These limits match the validation in the connector package.
const (
	maxLinger         = conf.Duration(500 * time.Millisecond)
	minCommitInterval = conf.Duration(10 * time.Millisecond)
)

// defaultPolicies returns the default value of each key in route.on.
func defaultPolicies() map[string]string {
	words := map[string]string{}
	for failure, known := range route.Policies() {
		words[failure] = known[0]
	}
	return words
}

// ValidateRoute validates the clusters, and the topics and policies of every route. If a flag sets the same value as a
// key, errors show the flag next to the key.
func (f *File) ValidateRoute() error {
	var errs []error
	if f.HasRouteSection() {
		errs = append(errs, PrefixEach(f.Route.Source.Validate(), "route.source (--source): "), PrefixEach(f.Route.Target.Validate(), "route.target (--target): "))
	}
	return errors.Join(append(errs, f.validateRouteList(), f.EachRoute((*File).validateOneRoute))...)
}

func (f *File) validateOneRoute() error {
	r := &f.Route
	errs := []error{
		TopicErrors(r.Topics.Validate()),
		validateReplicationFactor(r.Topics.ReplicationFactor),
		PrefixEach(r.Sync.Configs.Validate(), "route.sync.configs."),
		r.validateExistingTopics(),
		f.ValidateModes(),
		r.Sync.Groups.validate(),
		Positive("route.transaction_stall_timeout", r.TransactionStallTimeout),
		validateProgressGroup(r.ProgressGroup),
	}
	for _, name := range []struct{ key, value string }{
		{"route.source.name (--source-name)", r.Source.Name}, {"route.target.name (--target-name)", r.Target.Name}, {"route.id", r.ID},
	} {
		if name.value == "" || strings.ContainsAny(name.value, "@/ ") {
			errs = append(errs, InvalidValue(name.key, name.value, "must not be empty or contain @, / or spaces"))
		}
	}
	if SameCluster(r.Source.Bootstrap, r.Target.Bootstrap) && cmp.Or(r.Topics.Rename, "{topic}") == "{topic}" && len(r.Topics.Mapping) == 0 && r.Topics.MappingFile == "" {
		errs = append(errs, InvalidValue("route.target (--target)", strings.Join(r.Target.Bootstrap, ","), "is the same cluster as the source, so each topic would be mirrored onto itself; use another target or set route.topics.rename"))
	}
	_, filterErr := f.Filter()
	errs = append(errs, Positive("route.topics.discover_interval", r.Topics.DiscoverInterval), validatePolicies(r.On), validateDeadLetter(r.DeadLetter.Topic), filterErr)
	return errors.Join(errs...)
}

// validateReplicationFactor validates the replication factor. It accepts -1, which means the broker's default, as in
// Kafka and MirrorMaker 2.
func validateReplicationFactor(n int) error {
	if n >= -1 && n <= math.MaxInt16 {
		return nil
	}
	return InvalidValue("route.topics.replication_factor", strconv.Itoa(n), "must be between 1 and 32767, or 0 for the target's default")
}

// validateProgressGroup rejects names that were probably not meant as a group name, and the names of loop markers.
func validateProgressGroup(name string) error {
	const key = "route.progress_group (--progress-group)"
	switch {
	case name == "true" || name == "false" || name != strings.TrimSpace(name) || len(name) > 255:
		return InvalidValue(key, name, "must be the name of a consumer group, such as causeway-sjc1-dca1, with at most 255 characters")
	case strings.HasPrefix(name, "__"):
		return InvalidValue(key, name, "must not start with __, which is reserved for internal groups")
	}
	return nil
}

// ValidateMapping validates the mapping file, and the rename template with the cluster names filled in.
func (f *File) ValidateMapping() error {
	return f.EachRoute(func(f *File) error {
		return TopicErrors(f.Route.Topics.ValidateNames(f.Route.Source.Name, f.Route.Target.Name))
	})
}

// TopicErrors rewrites the errors of a handler configuration to use the full configuration keys and flag names.
func TopicErrors(err error) error {
	return mapErrors(err, func(err error) error {
		if keyErr, ok := errors.AsType[*handler.ConfigError](err); ok && keyErr.Key == "rename" {
			return InvalidValue("route.topics.rename (--rename)", keyErr.Value, keyErr.Reason)
		}
		return fmt.Errorf("route.topics.%w", err)
	})
}

// ValidateModes validates the route's isolation, delivery, loops, start and record rate settings.
func (f *File) ValidateModes() error {
	return errors.Join(
		OneOf("route.isolation (--isolation)", f.Route.Isolation, "read_committed", "read_uncommitted"),
		f.validateDelivery(),
		f.validateTargetCodecs(),
		f.validateLoops(),
		f.validatePreserveOffsets(),
		validateStart(f.Route.Start),
		validateRate("route.limits.records_per_second", f.Route.Limits.RecordsPerSecond),
	)
}

// LoopsDrop is the value of route.loops that lets two routes mirror a topic in both directions under the same name.
// Each route skips the records that the other route wrote.
const LoopsDrop = "drop"

// validateLoops validates route.loops and its interaction with route.on.foreign_writer.
func (f *File) validateLoops() error {
	const key = "route.loops"
	if f.Route.Loops != LoopsDrop {
		return OneOf(key, f.Route.Loops, "refuse", LoopsDrop)
	}
	if f.Route.On["foreign_writer"] == "halt" {
		return InvalidValue(key, LoopsDrop, "cannot be combined with route.on.foreign_writer: halt, because other producers write to both clusters in a two-way mirror")
	}
	return nil
}

func (f *File) validatePreserveOffsets() error {
	if f.Route.PreserveOffsets && f.Route.Loops == LoopsDrop {
		return InvalidValue("route.preserve_offsets (--preserve-offsets)", "true", "cannot be combined with route.loops: drop, because "+
			"the opposite route would copy the filler records, and offsets differ when producers write to both clusters")
	}
	return nil
}

func validateRate(key string, perSecond float64) error {
	if perSecond >= 0 && !math.IsInf(perSecond, 0) { // false for NaN
		return nil
	}
	return InvalidValue(key, strconv.FormatFloat(perSecond, 'g', -1, 64), "must be 0 (no limit) or more")
}

// validateDeadLetter validates the name template of dead-letter topics by substituting an example topic name.
func validateDeadLetter(topic string) error {
	name := strings.ReplaceAll(topic, "{topic}", "t")
	if !plainName.MatchString(name) || name == "." || name == ".." || topic == "{topic}" {
		return InvalidValue("route.dead_letter.topic", topic, "must be a valid topic name that differs from the source topic; {topic} is replaced with the source topic")
	}
	return nil
}

func validatePolicies(on map[string]string) error {
	known := route.Policies()
	var errs []error
	for _, key := range sortedKeys(on) {
		can, ok := known[key]
		switch {
		case !ok:
			errs = append(errs, InvalidValue("route.on."+key, on[key], "unknown key; valid keys are "+strings.Join(sortedKeys(known), ", ")))
		case !slices.Contains(can, on[key]):
			errs = append(errs, InvalidValue("route.on."+key, on[key], "must be one of "+strings.Join(can, ", ")))
		}
	}
	return errors.Join(errs...)
}

// Filter compiles the topic patterns.
func (f *File) Filter() (Filter, error) {
	var (
		filter Filter
		errs   []error
	)
	compile := func(key, flag string, texts []string) (out []pattern) {
		for i, text := range texts {
			p, err := compilePattern(text)
			if err != nil {
				errs = append(errs, InvalidValue(fmt.Sprintf("route.topics.%s[%d] (%s)", key, i, flag), text, err.Error()))
				continue
			}
			out = append(out, p)
		}
		return out
	}
	filter.include = compile("include", "--topics", f.Route.Topics.Include)
	filter.exclude = compile("exclude", "--exclude", f.Route.Topics.Exclude)
	filter.lists = f.topicLists()
	return filter, errors.Join(errs...)
}

// ValidateWorker validates the worker section.
func (f *File) ValidateWorker() error {
	w := &f.Worker
	_, inFlightErr := f.InFlight()
	errs := []error{
		AtLeastOne("worker.streams (--streams)", w.Streams),
		AtLeastOne("worker.fetchers (--fetchers)", w.Fetchers),
		Positive("worker.shutdown_timeout", w.ShutdownTimeout),
	}
	if size := w.MaxRequestSize; size != 0 && (size < 16<<10 || size > 64<<20) {
		errs = append(errs, InvalidValue("worker.max_request_size (--max-request-size)", size.String(), "must be 0 or between 16KiB and 64MiB"))
	}
	if w.Linger < 0 || w.Linger > maxLinger {
		errs = append(errs, InvalidValue("worker.linger (--linger)", w.Linger.String(), "must be between 0 and "+maxLinger.String()))
	}
	if w.CommitInterval < minCommitInterval {
		errs = append(errs, InvalidValue("worker.commit_interval (--commit-interval)", w.CommitInterval.String(), "must be at least "+minCommitInterval.String()))
	}
	if w.Memory < MinMemory {
		errs = append(errs, InvalidValue("worker.memory (--memory)", w.Memory.String(), "must be at least "+conf.Bytes(MinMemory).String()))
	}
	errs = append(errs, f.validateSpill())
	return errors.Join(append(errs, inFlightErr)...)
}

// minSpill is the lowest allowed value of worker.spill.max_bytes. That size is enough for a few very large batches.
const minSpill = conf.Bytes(64 << 20)

// validateSpill validates worker.spill. The queue limits are checked even if spilling is disabled.
func (f *File) validateSpill() error {
	w, c := &f.Worker.Spill, f.Spill()
	var errs []error
	if err := c.Limits.Validate(); err != nil {
		errs = append(errs, PrefixEach(err, "worker.spill."))
	}
	if w.MaxBytes != 0 && w.MaxBytes < minSpill {
		errs = append(errs, InvalidValue("worker.spill.max_bytes (--spill-max)", w.MaxBytes.String(), "must be 0 or at least "+minSpill.String()))
	}
	if w.MaxBytes != 0 && c.Dir == "" {
		errs = append(errs, InvalidValue("worker.spill.dir", w.Dir, "is required unless offsets.store is "+StoreFile))
	}
	return errors.Join(errs...)
}

// minSessionTimeout is the lowest allowed session timeout. With a shorter timeout, sessions would expire on a
// busy host.
const minSessionTimeout = conf.Duration(time.Second)

// ValidateCoordination validates the coordination section.
func (f *File) ValidateCoordination() error {
	c := &f.Coordination
	errs := []error{c.validate("coordination")}
	switch c.Backend {
	case BackendKafka:
		errs = append(errs, f.validateKafkaBackend())
	case BackendZooKeeper, "":
		errs = slices.Insert(errs, 0, validateZooKeeper("coordination.zookeeper", c.ZooKeeper))
	default:
		errs = append(errs, OneOf("coordination.backend", c.Backend, BackendKafka, BackendZooKeeper))
	}
	if c.Cluster == "" || strings.Contains(c.Cluster, "/") {
		errs = append(errs, InvalidValue("coordination.cluster", c.Cluster, "must be a Helix cluster name without /"))
	}
	if c.SessionTimeout < minSessionTimeout {
		errs = append(errs, InvalidValue("coordination.session_timeout", c.SessionTimeout.String(), "must be at least "+minSessionTimeout.String()))
	}
	return errors.Join(errs...)
}

// validateZooKeeper accepts HOST:PORT,... with an optional /chroot suffix. A host without a port uses ZooKeeper's
// default port.
func validateZooKeeper(key, text string) error {
	hosts, _, _ := strings.Cut(text, "/")
	for host := range strings.SplitSeq(hosts, ",") {
		host = strings.TrimSpace(host)
		if host != "" && !strings.Contains(host, ":") {
			continue
		}
		name, port, err := net.SplitHostPort(host)
		if err == nil {
			_, err = strconv.ParseUint(port, 10, 16)
		}
		if err != nil || name == "" {
			return InvalidValue(key, text, "must be HOST:PORT,... with an optional /chroot suffix")
		}
	}
	return nil
}

// ValidateOffsets validates the offsets section. stores lists the values of offsets.store that the program supports.
// The Kafka backend supports only its own store.
func (f *File) ValidateOffsets(stores ...string) error {
	if f.OnKafka() {
		stores = []string{StoreKafka}
	}
	errs := []error{OneOf("offsets.store", f.Offsets.Store, stores...), f.Offsets.validate("offsets")}
	if f.Offsets.Store == StoreFile && f.Offsets.Dir == "" {
		errs = append(errs, InvalidValue("offsets.dir (--state)", "", "must be set to a directory"))
	}
	if f.Offsets.Store == StoreZooKeeper && f.Offsets.ZooKeeper != "" {
		errs = append(errs, validateZooKeeper("offsets.zookeeper", f.Offsets.ZooKeeper))
	}
	for _, name := range sortedKeys(f.Offsets.BySource) {
		errs = append(errs, validateZooKeeper("offsets.zookeeper_by_source."+name, f.Offsets.BySource[name]))
		if clusters := f.NamedClusters(); !slices.Contains(sortedKeys(clusters), name) { // the route would miss its checkpoints
			errs = append(errs, unknownCluster("offsets.zookeeper_by_source", name, clusters))
		}
	}
	if group := f.Group(); strings.Contains(group, "/") {
		errs = append(errs, InvalidValue("offsets.group", group, "must not contain /"))
	}
	return errors.Join(errs...)
}

// ValidateController validates the controller section.
func (f *File) ValidateController() error {
	c := &f.Controller
	errs := []error{
		notNegative("controller.rebalance.delay", c.Rebalance.Delay),
		notNegative("controller.rebalance.settle_time", c.Rebalance.SettleTime),
		notNegative("controller.rebalance.min_interval", c.Rebalance.MinInterval),
		Positive("controller.validate_interval", c.ValidateInterval),
		Positive("controller.lag_interval", c.LagInterval),
		notNegative("controller.stuck.after", c.Stuck.After),
	}
	if c.Rebalance.Threshold < 1 {
		errs = append(errs, InvalidValue("controller.rebalance.threshold", strconv.FormatFloat(c.Rebalance.Threshold, 'g', -1, 64), "must be at least 1"))
	}
	for _, n := range []struct {
		key   string
		value int
	}{{"controller.standby_workers", c.StandbyWorkers}, {"controller.stuck.max_moves", c.Stuck.MaxMoves}} {
		if n.value < 0 {
			errs = append(errs, InvalidValue(n.key, strconv.Itoa(n.value), "must be 0 or more"))
		}
	}
	return errors.Join(errs...)
}

// ValidateLog validates the log section.
func (f *File) ValidateLog() error {
	levelErr := error(nil)
	if hclog.LevelFromString(f.Log.Level) == hclog.NoLevel {
		levelErr = InvalidValue("log.level (--log-level)", f.Log.Level, "must be trace, debug, info, warn, error or off")
	}
	return errors.Join(levelErr, OneOf("log.format (--log-format)", f.Log.Format, "text", "json"))
}

// validateStart accepts earliest, latest, target, a time or a positive duration.
func validateStart(text string) error {
	if text == "earliest" || text == "latest" || text == "target" {
		return nil
	}
	if _, err := time.Parse(time.RFC3339, text); err == nil {
		return nil
	}
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return nil
	}
	return InvalidValue("route.start (--start)", text, "must be earliest, latest, target, a time (RFC 3339) or a duration such as 24h")
}

// SameCluster reports whether two lists of bootstrap servers have an address in common.
func SameCluster(a, b []string) bool {
	return slices.ContainsFunc(a, func(address string) bool { return slices.Contains(b, address) })
}

// validateExistingTopics rejects the values of route.sync.configs.existing_topics that have no effect, or that would
// make two routes overwrite each other's changes.
func (r *Route) validateExistingTopics() error {
	const key = "route.sync.configs.existing_topics"
	switch {
	case !r.Sync.Configs.ExistingTopics:
	case !r.Sync.Configs.Enabled:
		return InvalidValue(key, "true", "has no effect, because route.sync.configs.enabled is false")
	case r.Loops == LoopsDrop:
		return InvalidValue(key, "true", "cannot be combined with route.loops: drop, because the routes in both directions "+
			"would overwrite each other's topic configs")
	}
	return nil
}
