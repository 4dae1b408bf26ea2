package config

import (
	"slices"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/status"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// This file has the rule that a failover needs the route's state, so the state must outlast the active cluster's site.

const (
	// ZooKeeperSiteKey is the key of Coordination.ZooKeeperSite.
	ZooKeeperSiteKey = "coordination.zookeeper_site"
	// IndependentSite is the value of ZooKeeperSiteKey for an ensemble that outlasts the site of each cluster.
	IndependentSite = "independent"
)

// ValidateZooKeeperSite checks coordination.zookeeper_site against the names of the clusters.
func (c *Coordination) ValidateZooKeeperSite(clusters []string) error {
	valid := append(slices.Compact(slices.Sorted(slices.Values(clusters))), IndependentSite)
	if c.ZooKeeperSite == "" || slices.Contains(valid, c.ZooKeeperSite) {
		return nil
	}
	return InvalidValue(ZooKeeperSiteKey, c.ZooKeeperSite, "must be the cluster at whose site ZooKeeper runs, or "+
		IndependentSite+"; the valid values are "+strings.Join(valid, ", ")+yamlconf.DidYouMean(c.ZooKeeperSite, valid, ""))
}

// StateLimits returns how the location of the state limits the readiness of this direction. It has at most one condition.
func (r *Route) StateLimits() []status.Condition {
	if part := r.StateLostWith(&r.Source, &r.Target); part != "" {
		return []status.Condition{status.StateOnSource.OfRoute(part)}
	}
	if !r.Coordination.OnZooKeeper() {
		return nil
	}

	checkpoints := r.OffsetsZooKeeper()
	switch {
	case r.Coordination.ZooKeeperSite == "":
		return []status.Condition{status.ZooKeeperSiteUnknown.OfRoute(r.Coordination.ZooKeeper)}
	case r.isOtherEnsemble(checkpoints) && !r.isEnsembleOf(&r.Target, checkpoints):
		return []status.Condition{status.CheckpointSiteUnknown.OfRoute(checkpoints)}
	}
	return nil
}

// StateLostWith names the part of the state that is lost with the site of the active cluster, or returns "". active and
// standby are the two clusters of the route, in either order.
func (r *Route) StateLostWith(active, standby *cluster.Config) string {
	section := &r.Coordination
	checkpoints := r.offsetsZooKeeperOf(active.Name)
	switch {
	case section.OnKafka():
		fixed := section.Kafka.Cluster != "" // otherwise each direction has its state on its own standby
		if fixed && SameCluster(r.stateCluster, *active) && !SameCluster(r.stateCluster, *standby) {
			return "the state topic is on that cluster (coordination.kafka.cluster)"
		}
	case !section.OnZooKeeper():
	case section.ZooKeeperSite == active.Name:
		return "ZooKeeper " + section.ZooKeeper + " runs there (" + ZooKeeperSiteKey + ")"
	case r.isOtherEnsemble(checkpoints) && r.isEnsembleOf(active, checkpoints):
		return "the checkpoints are in that cluster's ZooKeeper " + checkpoints
	}
	return ""
}

// isOtherEnsemble reports whether a connection string is set, and coordination.zookeeper_site does not describe it.
func (r *Route) isOtherEnsemble(address string) bool {
	return address != "" && !shareServer(address, r.Coordination.ZooKeeper)
}

// isEnsembleOf reports whether a connection string is that of a cluster's own ZooKeeper, in which uReplicator commits.
func (r *Route) isEnsembleOf(c *cluster.Config, address string) bool {
	return shareServer(address, r.Offsets.BySource[c.Name]) || c.Lookup != nil && shareServer(address, c.Lookup.String())
}

// shareServer reports whether two connection strings have a server in common. Their chroots may differ.
func shareServer(a, b string) bool {
	others := zooKeeperServers(b)
	return slices.ContainsFunc(zooKeeperServers(a), func(server string) bool { return slices.Contains(others, server) })
}

// zooKeeperServers returns the servers of a connection string, without the default port.
func zooKeeperServers(address string) []string {
	hosts, _, _ := strings.Cut(strings.ToLower(address), "/")
	servers := strings.FieldsFunc(hosts, func(c rune) bool { return c == ',' || c == ' ' })
	for i := range servers {
		servers[i] = strings.TrimSuffix(servers[i], ":2181")
	}
	return servers
}
