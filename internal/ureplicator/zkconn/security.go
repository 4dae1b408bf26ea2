package zkconn

import (
	"cmp"
	"crypto/tls"
	"fmt"

	"github.com/go-zookeeper/zk"
)

// ACL schemes of ZooKeeper.
const (
	schemeDigest = "digest"
	schemeWorld  = "world"
)

// Security describes how to connect to one ensemble. The zero value uses plaintext, does not authenticate and creates
// znodes that any client can modify, as uReplicator does.
type Security struct {
	// Digest holds the credentials with which every connection authenticates. The ACL of every new znode grants this
	// user all permissions. Digest is nil without authentication.
	Digest *Digest
	// WorldReadable lets any client read new nodes. It has no effect without Digest.
	WorldReadable bool
	// TLS is called for every new connection, so rotated certificates take effect. It is nil for plaintext.
	TLS func() (*tls.Config, error)
	// AuthKey and TLSKey are the configuration keys to mention in error messages, such as "coordination.auth".
	AuthKey, TLSKey string
}

// Digest is a username and a password for ZooKeeper's digest scheme. It prints as the username.
type Digest struct {
	username, password string
}

// NewDigest returns the credentials. The username must not contain a colon.
func NewDigest(username, password string) *Digest {
	return &Digest{username: username, password: password}
}

// Format prints the username for every verb.
func (d Digest) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte(d.username)) }

func (d Digest) credentials() []byte { return []byte(d.username + ":" + d.password) }

// ACL returns the ACL for a new node.
//
// The ACL names the digest explicitly. ZooKeeper's "auth" scheme (CREATOR_ALL_ACL) would also grant all permissions to
// the subject of the TLS client certificate, which other services may share.
func (s Security) ACL() []zk.ACL {
	if s.Digest == nil {
		return zk.WorldACL(zk.PermAll)
	}
	acl := zk.DigestACL(zk.PermAll, s.Digest.username, s.Digest.password)
	if s.WorldReadable {
		acl = append(acl, zk.WorldACL(zk.PermRead)...)
	}
	return acl
}

// denied adds the likely cause to an error about a NoAuth response from ZooKeeper. ZooKeeper accepts any digest
// credentials when a client connects. A wrong password therefore causes no error until the client accesses a protected
// znode.
func (s Security) denied(address string, err error) error {
	if s.Digest == nil {
		return fmt.Errorf("%w (NoAuth from ZooKeeper %s for an anonymous client): "+
			"set %s to credentials that the node's ACL allows",
			err, address, s.authKey())
	}
	return fmt.Errorf("%w (NoAuth from ZooKeeper %s for user %q): check the username and password in %s, and the node's ACL",
		err, address, s.Digest.username, s.authKey())
}

func (s Security) authKey() string { return cmp.Or(s.AuthKey, "auth") }

func (s Security) tlsKey() string { return cmp.Or(s.TLSKey, "tls") }
