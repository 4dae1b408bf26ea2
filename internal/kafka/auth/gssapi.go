package auth

import (
	"context"
	"encoding/asn1"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"
)

// GSSAPI is the SASL mechanism for Kerberos (RFC 4752). It caches one service ticket for each broker host. It is safe
// for concurrent use.
type GSSAPI struct {
	kerberos Kerberos

	mu      sync.Mutex // guards tickets
	tickets map[string]*cache[ticket]
}

// Mechanism returns a new mechanism without tickets.
func (k Kerberos) Mechanism() *GSSAPI {
	return &GSSAPI{kerberos: k, tickets: map[string]*cache[ticket]{}}
}

// Name implements sasl.Mechanism.
func (*GSSAPI) Name() string { return "GSSAPI" }

// Authenticate implements sasl.Mechanism. address is the broker's host:port.
func (g *GSSAPI) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	host, _, err := net.SplitHostPort(strings.ToLower(address))
	if err != nil {
		return nil, nil, err
	}
	g.mu.Lock()
	cached := g.tickets[host]
	if cached == nil {
		cached = &cache[ticket]{fetch: func(ctx context.Context) (ticket, time.Time, error) {
			return g.kerberos.fetch(ctx, host)
		}}
		g.tickets[host] = cached
	}
	g.mu.Unlock()

	t, err := cached.get(ctx)
	if err != nil {
		return nil, nil, err
	}
	first, err := t.initialToken()
	if err != nil {
		return nil, nil, fmt.Errorf("create the Kerberos authenticator: %w", err)
	}
	return gssapiSession{t.key}, first, nil
}

// Rejected reports that a broker rejected a ticket, as it does after its key was replaced. The tickets are then renewed
// early.
func (g *GSSAPI) Rejected() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, cached := range g.tickets {
		cached.Rejected()
	}
}

// initialToken returns a KRB_AP_REQ message in the GSS-API framing (RFC 4121 §4.1).
func (t ticket) initialToken() ([]byte, error) {
	authenticator, err := types.NewAuthenticator(t.clientRealm, t.client)
	if err != nil {
		return nil, err
	}
	// The checksum field holds the length of the channel bindings, empty bindings and the flags (RFC 4121 §4.1.1).
	const bindingsLength = 16
	checksum := append(binary.LittleEndian.AppendUint32(nil, bindingsLength), make([]byte, bindingsLength)...)
	checksum = binary.LittleEndian.AppendUint32(checksum, gssapi.ContextFlagInteg)
	authenticator.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: checksum}
	request, err := messages.NewAPReq(t.Ticket, t.key, authenticator)
	if err != nil {
		return nil, err
	}

	message, err := request.Marshal()
	if err != nil {
		return nil, err
	}
	mechanism, err := asn1.Marshal(asn1.ObjectIdentifier(gssapi.OIDKRB5.OID()))
	if err != nil {
		return nil, err
	}

	tokenID := []byte{1, 0} // KRB_AP_REQ
	return asn1.Marshal(asn1.RawValue{
		Class:      asn1.ClassApplication,
		IsCompound: true,
		Bytes:      slices.Concat(mechanism, tokenID, message),
	})
}

// gssapiSession is one SASL exchange after the ticket was sent.
type gssapiSession struct{ key types.EncryptionKey }

// Challenge verifies the broker's offer of security layers, and selects none, as Kafka requires (RFC 4752 §3.1). The
// offer is signed with the ticket's session key, which proves that the broker has the key of the service principal.
func (s gssapiSession) Challenge(challenge []byte) (done bool, response []byte, err error) {
	var offer gssapi.WrapToken
	if err := offer.Unmarshal(challenge, true); err != nil {
		return false, nil, fmt.Errorf("invalid GSSAPI response from the broker: %w", err)
	}
	// The error would show the expected checksum.
	if valid, _ := offer.Verify(s.key, keyusage.GSSAPI_ACCEPTOR_SEAL); !valid {
		return false, nil, errors.New("the broker's GSSAPI response has an invalid checksum")
	}
	const noSecurityLayer = 1
	choice, err := gssapi.NewInitiatorWrapToken([]byte{noSecurityLayer, 0, 0, 0}, s.key)
	if err != nil {
		return true, nil, err
	}
	response, err = choice.Marshal()
	return true, response, err
}
