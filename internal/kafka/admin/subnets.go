package admin

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file handles ACLs whose host is a subnet, such as 10.0.0.0/8 (KIP-1276). A broker before Kafka 4.4 stores such an
// ACL, but compares its host as text, so the ACL matches no client.

// subnetsMetadataVersion is the level of the feature metadata.version from which brokers match subnets: 4.4-IV1.
const subnetsMetadataVersion = 32

// ForSubnet reports whether the host of the ACL is a subnet.
func (b Binding) ForSubnet() bool { return strings.Contains(b.Host, "/") }

// IncludesHost reports whether the ACL applies to all addresses of a host, which is an address, a subnet or AnyHost. It
// assumes that the cluster matches subnets.
func (b Binding) IncludesHost(host string) bool {
	if b.Host == host || b.Host == AnyHost {
		return true
	}
	if !b.ForSubnet() { // brokers compare single addresses as text
		return false
	}
	own := addressesOf(b.Host)
	other := addressesOf(host)
	return own.Overlaps(other) && own.Bits() <= other.Bits()
}

// MayShareHost reports whether two ACLs may apply to the same address. It is true for a host that cannot be parsed.
func (b Binding) MayShareHost(other Binding) bool {
	first := addressesOf(b.Host)
	second := addressesOf(other.Host)
	return !first.IsValid() || !second.IsValid() || first.Overlaps(second)
}

// addressesOf parses an address or a subnet. The result is invalid for any other host, and for IPv4 in IPv6 notation.
func addressesOf(host string) netip.Prefix {
	prefix, _ := netip.ParsePrefix(host) // the result is invalid after an error
	if address, err := netip.ParseAddr(host); err == nil {
		prefix = netip.PrefixFrom(address, address.BitLen())
	}
	if prefix.Addr().Is4In6() {
		return netip.Prefix{}
	}
	return prefix
}

// IgnoresSubnets reports whether some of the given ACLs are for a subnet, and the cluster is not known to match subnets.
// It sends no request if there is no such ACL.
func (c *Client) IgnoresSubnets(ctx context.Context, acls ...[]Binding) (bool, error) {
	hasSubnet := func(list []Binding) bool { return slices.ContainsFunc(list, Binding.ForSubnet) }
	if !slices.ContainsFunc(acls, hasSubnet) {
		return false, nil
	}
	return do(ctx, c, "read the metadata version", func(s *session) (bool, error) {
		broker, err := s.client.Controller()
		if err != nil {
			return true, err
		}
		const withFeatures = 3 // KIP-584
		if newest, err := newestVersion(broker, kmsg.ApiVersions); err != nil || newest < withFeatures {
			return true, err
		}

		response, err := broker.ApiVersions(&sarama.ApiVersionsRequest{
			Version:               withFeatures,
			ClientSoftwareName:    "causeway",
			ClientSoftwareVersion: "1",
		})
		if err != nil {
			return true, err
		}
		matchesSubnets := slices.ContainsFunc(response.FinalizedFeatures, func(f sarama.FinalizedFeatureKey) bool {
			return f.Name == "metadata.version" && f.MaxVersionLevel >= subnetsMetadataVersion
		})
		return !matchesSubnets, nil
	})
}

// Effective returns the ACLs that a cluster applies. ignoresSubnets is the result of Client.IgnoresSubnets.
func Effective(acls []Binding, ignoresSubnets bool) []Binding {
	if !ignoresSubnets {
		return acls
	}
	return slices.DeleteFunc(slices.Clone(acls), Binding.ForSubnet)
}
