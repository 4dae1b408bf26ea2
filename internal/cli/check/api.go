package check

import (
	"context"
	"net"
	"net/netip"
	"slices"

	"github.com/causeway-mirror/causeway/internal/api"
)

// checkAPI reports an API through which anyone on the network could reset offsets or remove topics.
func (p *checker) checkAPI(ctx context.Context) {
	s := &p.file.Server
	if s.Auth.TokenFile == "" && !s.ReadOnly && !listensOnLoopback(ctx, s.Listen) {
		p.add(result{Error, "server.listen (--listen)", s.Listen, api.OpenWrites, api.OpenWritesFix})
	}
}

// listensOnLoopback reports whether the host of a listen address resolves to loopback addresses only.
func listensOnLoopback(ctx context.Context, listen string) bool {
	host, _, _ := net.SplitHostPort(listen) // the address was validated; an empty host fails to resolve
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	return err == nil && !slices.ContainsFunc(addresses, func(a netip.Addr) bool { return !a.IsLoopback() })
}
