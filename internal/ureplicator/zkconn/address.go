package zkconn

import (
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
	"unicode"
)

const defaultPort = "2181"

// SplitAddress splits "host:port,host:port/chroot" into servers and chroot. It adds the default port to a server that
// has no port. The chroot is empty or starts with a slash.
func SplitAddress(address string) (servers []string, chroot string) {
	list, chroot, _ := strings.Cut(address, "/")
	for server := range strings.SplitSeq(list, ",") {
		server = strings.TrimSpace(server)
		if _, _, err := net.SplitHostPort(server); err != nil {
			server = net.JoinHostPort(strings.Trim(server, "[]"), defaultPort)
		}
		servers = append(servers, server)
	}
	return servers, strings.TrimSuffix("/"+strings.Trim(chroot, "/"), "/")
}

// ValidateAddress returns an error if a server has no host name, or if the chroot is not a valid path.
func ValidateAddress(address string) error {
	servers, chroot := SplitAddress(address)
	for _, server := range servers {
		if host, _, err := net.SplitHostPort(server); err != nil || host == "" {
			return fmt.Errorf("zookeeper: %q: must be a comma-separated list of host:port, optionally followed by /chroot", address)
		}
	}
	if chroot != "" && path.Clean(chroot) != chroot || strings.ContainsFunc(chroot, unicode.IsControl) {
		return fmt.Errorf("zookeeper: %q: the chroot is not a valid path", address)
	}
	return nil
}

// SameEnsemble reports whether every server in the first connection string is also listed in the trusted connection
// string. Only then may the credentials of the trusted ensemble be sent to those servers. Chroots are ignored.
func SameEnsemble(address, trusted string) bool {
	servers, _ := SplitAddress(strings.ToLower(address))
	known, _ := SplitAddress(strings.ToLower(trusted))
	return !slices.ContainsFunc(servers, func(server string) bool { return !slices.Contains(known, server) })
}
