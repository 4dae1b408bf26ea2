package federation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/javaprops"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zookeeper"
)

// The prefixes of the keys in uReplicator's clusters.properties. The name of a cluster follows each prefix.
const (
	keyZooKeeper     = "kafka.cluster.zkStr."
	keyServers       = "kafka.cluster.servers."
	keySecureServers = "secure.kafka.cluster.servers."
)

// Clusters describes the Kafka clusters of a federated deployment, in uReplicator's files.
type Clusters struct {
	Properties map[string]string // clusters.properties
	Secure     []string          // the names of the clusters that need Security
	Security   map[string]string // secure.properties
}

// Names returns the secure clusters and the clusters that have bootstrap servers.
func (c Clusters) Names() []string {
	names := slices.Clone(c.Secure)
	for key := range c.Properties {
		if name, ok := strings.CutPrefix(key, keyServers); ok {
			names = append(names, name)
		}
	}
	return names
}

func (c Clusters) serversKey(name string) string {
	if slices.Contains(c.Secure, name) {
		return keySecureServers + name
	}
	return keyServers + name
}

// Configs returns the connection settings of the named clusters. client holds the Java client properties that apply to
// all clusters. As in uReplicator, the security properties of a secure cluster override them.
func (c Clusters) Configs(names []string, client map[string]string) (map[string]cluster.Config, error) {
	configs := map[string]cluster.Config{}
	var errs []error
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		cfg, err := c.config(name, client)
		configs[name] = cfg
		errs = append(errs, config.PrefixEach(err, "cluster "+name+": "))
	}
	return configs, errors.Join(errs...)
}

func (c Clusters) config(name string, client map[string]string) (cluster.Config, error) {
	servers := c.Properties[c.serversKey(name)]
	if strings.TrimSpace(servers) == "" {
		return cluster.Config{}, config.InvalidValue(c.serversKey(name), "", "is required")
	}
	all := map[string]string{}
	maps.Copy(all, client)
	if slices.Contains(c.Secure, name) {
		maps.Copy(all, c.Security)
	}
	all["bootstrap.servers"] = servers
	cfg, err := javaprops.ToConfig(name, all)
	if err != nil {
		return cfg, err
	}
	return cfg, cfg.Validate()
}

// lookUpServers reads the brokers of each named plaintext cluster from its ZooKeeper, unless the properties list them.
// uReplicator's manager and controller know a cluster only by its ZooKeeper.
func (c Clusters) lookUpServers(ctx context.Context, names []string, f *config.File) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for _, name := range names {
		address := f.Offsets.BySource[name]
		if c.Properties[keyServers+name] != "" || slices.Contains(c.Secure, name) || address == "" {
			continue
		}
		security, err := zookeeper.ResolveSecurity(f.Offsets.ZooKeeperSecurity, "offsets", address, f.Coordination)
		if err != nil {
			return err
		}
		brokers, err := zkconn.BrokerLookup{Address: address, Security: security}.Brokers(ctx)
		if err != nil {
			return fmt.Errorf("%s%s %q: look up the brokers: %w; or set %s%s",
				keyZooKeeper, name, address, err, keyServers, name)
		}
		c.Properties[keyServers+name] = strings.Join(brokers, ",")
	}
	return nil
}

// ZooKeepers returns the ZooKeeper address of each named cluster that has one. uReplicator commits the offsets of a
// pipeline to the ZooKeeper of its source.
func (c Clusters) ZooKeepers(names []string) map[string]string {
	addresses := map[string]string{}
	for _, name := range names {
		if address := strings.TrimSpace(c.Properties[keyZooKeeper+name]); address != "" {
			addresses[name] = strings.TrimSuffix(address, "/")
		}
	}
	return addresses
}

// RequireZooKeeper returns an error if the section has no ZooKeeper for the offsets of a source cluster. A default
// would make the process miss uReplicator's offsets.
func RequireZooKeeper(section *config.Offsets, source string) error {
	if section.BySource[source] == "" {
		return config.InvalidValue(keyZooKeeper+source, "",
			"is required, because it holds the offsets of this source cluster")
	}
	return nil
}
