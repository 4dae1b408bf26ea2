package config

import (
	"errors"
	"strings"

	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/redact"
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
	_, err := z.Auth.ReadPassword(section + ".auth")
	return errors.Join(err, inSection(section, z.TLS.Validate()))
}

// ReadPassword validates the credentials and returns the password, or "" if authentication is not configured. key is
// the key of the block.
func (a ZooKeeperAuth) ReadPassword(key string) (string, error) {
	if a == (ZooKeeperAuth{}) {
		return "", nil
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
	return password, errors.Join(errs...)
}
