package zookeeper

import (
	"github.com/causeway-mirror/causeway/internal/config"
	kafkacluster "github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// ResolveSecurity returns the effective settings for the ensemble at address. section is the key that contains own.
//
// If own has no auth block or no tls block, the missing block is inherited from the coordination section. Nothing is
// inherited if address lists a server outside the coordination ensemble. Credentials are therefore never sent to a
// server that they were not configured for.
func ResolveSecurity(
	own config.ZooKeeperSecurity, section, address string, main config.Coordination,
) (zkconn.Security, error) {
	security := zkconn.Security{AuthKey: section + ".auth", TLSKey: section + ".tls"}
	if zkconn.SameEnsemble(address, main.ZooKeeper) {
		if own.Auth == (config.ZooKeeperAuth{}) {
			own.Auth = main.Auth
			security.AuthKey = "coordination.auth"
		}
		if !own.TLS.On() {
			own.TLS = main.TLS
			security.TLSKey = "coordination.tls"
		}
	}
	if own.TLS.On() {
		security.TLS = kafkacluster.Config{TLS: own.TLS}.TLSConfig
	}
	if own.Auth == (config.ZooKeeperAuth{}) {
		return security, nil
	}

	password, err := own.Auth.ReadPassword(security.AuthKey)
	security.Digest = zkconn.NewDigest(own.Auth.Username, password)
	security.WorldReadable = own.Auth.WorldReadable
	return security, err
}

// Trees are the two znode trees that a route uses, each with its effective security settings.
type Trees struct {
	Coordination zkconn.Tree
	Offsets      zkconn.Tree // has no address if the offsets are not stored in ZooKeeper
}

// InUse returns the znode trees for which a ZooKeeper address is configured.
func (t Trees) InUse() []zkconn.Tree {
	if t.Offsets.Address == "" {
		return []zkconn.Tree{t.Coordination}
	}
	return []zkconn.Tree{t.Coordination, t.Offsets}
}

// TreesOf resolves the ZooKeeper settings of a route, and reads the password files.
func TreesOf(cfg *config.Route) (Trees, error) {
	main := cfg.Coordination
	security, err := ResolveSecurity(main.ZooKeeperSecurity, "coordination", main.ZooKeeper, main)
	trees := Trees{Coordination: zkconn.HelixTree(main.ZooKeeper, security, main.Cluster)}
	if err != nil || cfg.Offsets.Store != config.StoreZooKeeper || cfg.Compat.NoCheckpoints {
		return trees, err
	}

	security, err = ResolveSecurity(cfg.Offsets.ZooKeeperSecurity, "offsets", cfg.OffsetsZooKeeper(), main)
	trees.Offsets = zkconn.OffsetsTree(cfg.OffsetsZooKeeper(), security, cfg.Group())
	zkconn.Link(&trees.Coordination, &trees.Offsets)
	return trees, err
}
