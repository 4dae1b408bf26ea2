package gateway

import (
	"net"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// portReuseDelay is how long a broker must be absent from all responses before its port can be reassigned.
const portReuseDelay = 10 * time.Minute

// endpoint is a gateway port or host name that represents one broker. The broker may not be known yet.
type endpoint struct {
	known    bool
	broker   int32
	address  string           // the broker's real address, as host:port
	lastSeen time.Time        // when a response last listed the broker
	pipes    map[*pipe]string // the connections that use this endpoint, and the broker address of each
}

// directory maps the gateway's ports or host names to brokers. It records the broker addresses that it finds in
// responses, before those responses reach the client.
type directory struct {
	host  string  // the advertised host
	names string  // the broker host name pattern; empty if each broker has its own port
	front int32   // the bootstrap port; all brokers share it if they are selected by host name
	ports []int32 // the broker ports

	log     hclog.Logger
	metrics *metrics

	mu            sync.Mutex          // guards the fields below
	endpoints     map[int32]*endpoint // keyed by port index, or by broker ID if brokers are selected by host name
	indexByBroker map[int32]int32     // broker ID → index in ports
}

func newDirectory(cfg Config, front int32, ports []int32, log hclog.Logger, m *metrics) *directory {
	return &directory{
		host:          cfg.AdvertisedHost(),
		names:         cfg.Names,
		front:         front,
		ports:         ports,
		log:           log,
		metrics:       m,
		endpoints:     map[int32]*endpoint{},
		indexByBroker: map[int32]int32{},
	}
}

// translate records a broker's address and returns the gateway address that represents the broker. If the gateway
// address previously mapped to a different broker address, translate closes its existing connections. Otherwise their
// clients would keep sending requests to the wrong broker.
func (d *directory) translate(id int32, host string, port int32) (publicHost string, publicPort int32) {
	at := net.JoinHostPort(host, strconv.Itoa(int(port)))
	d.mu.Lock()
	index, ok := d.indexLocked(id)
	if !ok {
		d.mu.Unlock()
		d.log.Error("no free port for broker; increase --port-range", "broker", id, "ports", len(d.ports))
		return d.host, d.front
	}
	s := d.endpointLocked(index)
	var stale []*pipe
	if !s.known || s.broker != id || s.address != at {
		d.log.Info("discovered broker address", "broker", id, "address", at, "as", d.addressLocked(index))
		for p, to := range s.pipes {
			if to != "" && to != at {
				stale = append(stale, p)
			}
		}
		s.known = true
		s.broker = id
		s.address = at
	}
	s.lastSeen = time.Now()
	d.metrics.brokers.Set(float64(d.knownLocked()))
	publicHost, publicPort = d.publicAddressLocked(index)
	d.mu.Unlock()
	for _, p := range stale {
		p.abort()
	}
	return publicHost, publicPort
}

// indexLocked returns the index of a broker's endpoint, and assigns one if needed. The index is derived from the broker
// ID. A broker therefore has the same port after a restart and on every gateway, unless two IDs are equal modulo the
// number of ports.
func (d *directory) indexLocked(id int32) (int32, bool) {
	if d.names != "" {
		return id, true
	}
	if index, ok := d.indexByBroker[id]; ok {
		return index, true
	}
	n := int32(len(d.ports))
	var found int32
	ok := false
	// Use the first free port, starting at the broker ID modulo the number of ports. If no port is free, reuse the port
	// of the broker that has been absent from responses the longest.
	for i := range n {
		index := (id%n + i) % n
		s := d.endpoints[index]
		if s == nil || !s.known {
			found = index
			ok = true
			break
		}
		if time.Since(s.lastSeen) > portReuseDelay && (!ok || s.lastSeen.Before(d.endpoints[found].lastSeen)) {
			found = index
			ok = true
		}
	}
	if !ok {
		return 0, false
	}
	if s := d.endpoints[found]; s != nil && s.known {
		delete(d.indexByBroker, s.broker)
	}
	d.indexByBroker[id] = found
	return found, true
}

func (d *directory) endpointLocked(index int32) *endpoint {
	s := d.endpoints[index]
	if s == nil {
		s = &endpoint{pipes: map[*pipe]string{}}
		d.endpoints[index] = s
	}
	return s
}

func (d *directory) publicAddressLocked(index int32) (host string, port int32) {
	if d.names != "" {
		return d.nameOf(index), d.front
	}
	return d.host, d.ports[index]
}

func (d *directory) addressLocked(index int32) string {
	host, port := d.publicAddressLocked(index)
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

func (d *directory) nameOf(id int32) string {
	return strings.ReplaceAll(d.names, "{id}", strconv.Itoa(int(id)))
}

// brokerForName returns the broker ID in a TLS server name. ok is false if the name does not match the pattern, as for
// a bootstrap connection.
func (d *directory) brokerForName(name string) (id int32, ok bool) {
	before, after, found := strings.Cut(d.names, "{id}")
	name = strings.ToLower(name)
	before = strings.ToLower(before)
	after = strings.ToLower(after)
	if !found || len(name) < len(before)+len(after) || !strings.HasPrefix(name, before) || !strings.HasSuffix(name, after) {
		return 0, false
	}
	n, err := strconv.ParseInt(name[len(before):len(name)-len(after)], 10, 32)
	return int32(n), err == nil && n >= 0
}

// register records that a client connection uses an endpoint, and returns the addresses to dial: the broker's address,
// or the bootstrap addresses if the broker is not known yet.
func (d *directory) register(p *pipe, index int32, bootstrap []string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.endpointLocked(index)
	s.pipes[p] = ""
	if !s.known {
		return bootstrap
	}
	s.pipes[p] = s.address
	return []string{s.address}
}

// confirm records the broker address to which a client connection is forwarded. It returns false if that address is
// outdated, because the gateway port or host name has since been mapped to another address.
func (d *directory) confirm(p *pipe, index int32, at string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.endpointLocked(index)
	s.pipes[p] = at
	return !s.known || s.address == at
}

// unregister records that a client connection no longer uses an endpoint.
func (d *directory) unregister(p *pipe, index int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.endpointLocked(index)
	delete(s.pipes, p)
	if !s.known && len(s.pipes) == 0 {
		delete(d.endpoints, index) // clients can send arbitrary server names, so do not keep unknown ones
	}
}

func (d *directory) knownLocked() (n int) {
	for _, s := range d.endpoints {
		if s.known {
			n++
		}
	}
	return n
}
