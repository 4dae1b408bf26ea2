package config

import (
	"errors"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/redact"
	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
	"github.com/causeway-mirror/causeway/internal/yamlconf"
)

// ZooKeeperSecurity holds the security settings for one ZooKeeper ensemble.
type ZooKeeperSecurity struct {
	// Digest authentication for [ZooKeeper](../guides/security.md#zookeeper). Without it, any client can change the nodes.
	Auth ZooKeeperAuth `yaml:"auth,omitempty"`
	// Encryption of ZooKeeper connections, with the same keys as for a Kafka cluster. Any key turns it on.
	TLS cluster.TLS `yaml:"tls,omitempty"`
}

// ZooKeeperAuth holds digest credentials. New nodes get an ACL that allows only these credentials.
type ZooKeeperAuth struct {
	Username      string         `yaml:"username,omitempty"`       // the digest user, which owns every new node
	Password      cluster.Secret `yaml:"password,omitempty"`       // the password of the digest user
	PasswordFile  string         `yaml:"password_file,omitempty"`  // a file that holds the password instead; read once at startup
	WorldReadable bool           `yaml:"world_readable,omitempty"` // lets any client read new nodes, for uReplicator's tools
}

// Validate checks the settings and reads their files. section is the key that contains them.
func (z ZooKeeperSecurity) Validate(section string) error {
	_, err := z.Auth.digest(section + ".auth")
	return errors.Join(err, PrefixEach(z.TLS.Validate(), section+"."))
}

// digest returns the credentials, or nil if authentication is not configured.
func (a ZooKeeperAuth) digest(key string) (*zkconn.Digest, error) {
	if a == (ZooKeeperAuth{}) {
		return nil, nil //nolint:nilnil // nil credentials mean no authentication
	}
	var errs []error
	if a.Username == "" || strings.Contains(a.Username, ":") {
		// The error does not show the user name, because an operator could have written "user:password" there by
		// mistake.
		errs = append(errs, errors.New(key+".username: must be set and must not contain a colon"))
	}
	password, err := yamlconf.SecretOr(a.Password.Reveal(), a.PasswordFile)
	if err != nil {
		name, cause := redact.SecretFile(a.PasswordFile, err)
		errs = append(errs, InvalidValue(key+".password_file", name, cause.Error()))
	} else if password == "" {
		errs = append(errs, InvalidValue(key+".password", "", "is required; set password or password_file"))
	}
	return zkconn.NewDigest(a.Username, password), errors.Join(errs...)
}

// Resolve returns the effective settings for the ensemble at address. section is the key that contains z.
//
// If z has no auth block or no tls block, the missing block is inherited from the coordination section. Nothing is
// inherited if address lists a server outside the coordination ensemble. Credentials are therefore never sent to a
// server that they were not configured for.
func (z ZooKeeperSecurity) Resolve(section, address string, coordination Coordination) (zkconn.Security, error) {
	s := zkconn.Security{AuthKey: section + ".auth", TLSKey: section + ".tls"}
	if zkconn.SameEnsemble(address, coordination.ZooKeeper) {
		if z.Auth == (ZooKeeperAuth{}) {
			z.Auth = coordination.Auth
			s.AuthKey = "coordination.auth"
		}
		if !z.TLS.On() {
			z.TLS = coordination.TLS
			s.TLSKey = "coordination.tls"
		}
	}
	if z.TLS.On() {
		s.TLS = cluster.Config{TLS: z.TLS}.TLSConfig
	}
	var err error
	s.Digest, err = z.Auth.digest(s.AuthKey)
	s.WorldReadable = z.Auth.WorldReadable
	return s, err
}

// ZooKeeperTrees are the two znode trees that a route uses, one for coordination and one for offsets, each with its
// effective security settings.
type ZooKeeperTrees struct {
	Coordination zkconn.Tree
	Offsets      zkconn.Tree // has no address if the offsets are not stored in ZooKeeper
}

// InUse returns the znode trees for which a ZooKeeper address is configured.
func (t ZooKeeperTrees) InUse() []zkconn.Tree {
	if t.Offsets.Address == "" {
		return []zkconn.Tree{t.Coordination}
	}
	return []zkconn.Tree{t.Coordination, t.Offsets}
}

// ZooKeeperTrees resolves the ZooKeeper settings and reads the password files.
func (f *File) ZooKeeperTrees() (ZooKeeperTrees, error) {
	c := f.Coordination
	coordination, err := c.Resolve("coordination", c.ZooKeeper, c)
	trees := ZooKeeperTrees{Coordination: zkconn.HelixTree(c.ZooKeeper, coordination, c.Cluster)}
	if err != nil || f.Offsets.Store != StoreZooKeeper || f.Compat.NoCheckpoints {
		return trees, err
	}
	offsets, err := f.Offsets.Resolve("offsets", f.OffsetsZooKeeper(), c)
	trees.Offsets = zkconn.OffsetsTree(f.OffsetsZooKeeper(), offsets, f.Group())
	zkconn.Link(&trees.Coordination, &trees.Offsets)
	return trees, err
}
