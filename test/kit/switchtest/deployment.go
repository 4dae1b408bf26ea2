package switchtest

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"

	"github.com/causeway-mirror/causeway/test/kit/kafkad"
)

// brokerPorts is the size of a gateway's port range: the maximum number of brokers in a test cluster.
const brokerPorts = 3

// Deployment is one `causeway run` process with its gateways. The caller sets the first group of fields, and must call Close.
// It uses kafkad.Process instead of package harness, because test/bench is not a test.
type Deployment struct {
	Program string // the path of causeway
	Dir     string // gets a directory for each process
	// APITLS is set if the mirror's configuration turns on TLS.
	APITLS *tls.Config

	Mirror   *kafkad.Process
	API      string // the URL of the mirror
	Gateways []*Gateway
	Balancer Balancer

	stopBalancer context.CancelFunc
}

// Gateway is a gateway process.
type Gateway struct {
	*kafkad.Process

	Bootstrap string
	Metrics   string // the URL of the metrics and probes
}

// StartMirror starts a mirror that preserves offsets. The flags name its clusters, topics and groups.
func (d *Deployment) StartMirror(ctx context.Context, flags ...string) error {
	ports, err := kafkad.FreePorts(1)
	if err != nil {
		return err
	}
	d.API = "http://" + kafkad.Loopback(ports[0])
	if d.APITLS != nil {
		d.API = "https://" + kafkad.Loopback(ports[0])
	}
	d.Mirror, err = d.start(ctx, "mirror", d.API+"/readyz", append([]string{"run", "--preserve-offsets", "--listen", kafkad.Loopback(ports[0])}, flags...))
	return err
}

func (d *Deployment) start(ctx context.Context, name, readyURL string, args []string) (*kafkad.Process, error) {
	p := &kafkad.Process{Name: name, Dir: filepath.Join(d.Dir, name), Args: append([]string{d.Program}, args...)}
	if err := os.MkdirAll(p.Dir, 0o750); err != nil {
		return p, err
	}
	if err := p.Launch(); err != nil {
		return p, err
	}
	err := p.Until(ctx, func(ctx context.Context) error { return d.probe(ctx, readyURL) })
	return p, err
}

// StartGateway starts a gateway that clients reach directly. The flags name its upstream clusters. The gateway follows the
// route if the deployment has a mirror.
func (d *Deployment) StartGateway(ctx context.Context, flags ...string) (*Gateway, error) {
	first, err := kafkad.FreeRange(brokerPorts)
	if err != nil {
		return nil, err
	}
	return d.startGateway(ctx, "127.0.0.1", first, flags)
}

func (d *Deployment) startGateway(ctx context.Context, host string, firstPort int, flags []string) (*Gateway, error) {
	ports, err := kafkad.FreePorts(2)
	if err != nil {
		return nil, err
	}
	g := &Gateway{Bootstrap: host + ":" + strconv.Itoa(ports[0]), Metrics: "http://" + kafkad.Loopback(ports[1])}
	ready, args := "/healthz", append([]string{
		"gateway", "--listen", g.Bootstrap, "--advertise", "127.0.0.1", "--metrics", kafkad.Loopback(ports[1]),
		"--port-range", fmt.Sprintf("%d-%d", firstPort, firstPort+brokerPorts-1),
	}, flags...)
	if d.Mirror != nil {
		ready, args = "/readyz", append(args, "--api", d.API)
	}
	g.Process, err = d.start(ctx, fmt.Sprint("gateway-", len(d.Gateways)), g.Metrics+ready, args)
	d.Gateways = append(d.Gateways, g)
	return g, err
}

// StartBalanced starts two gateways behind the balancer, and returns the bootstrap address. Only the first gateway has a
// state directory.
func (d *Deployment) StartBalanced(ctx context.Context, flags ...string) (string, error) {
	first, err := kafkad.FreeRange(brokerPorts + 1)
	if err != nil {
		return "", err
	}
	bootstrap, backends := first+brokerPorts, map[int][]string{}
	for i, own := range [][]string{{"--state", "state"}, nil} {
		host := fmt.Sprint("127.0.0.", i+2)
		g, err := d.startGateway(ctx, host, first, append(own, flags...))
		if err != nil {
			return "", err
		}
		backends[bootstrap] = append(backends[bootstrap], g.Bootstrap)
		for port := first; port < bootstrap; port++ {
			backends[port] = append(backends[port], host+":"+strconv.Itoa(port))
		}
	}
	ctx, d.stopBalancer = context.WithCancel(ctx)
	d.Balancer.muted = map[string][]*atomic.Bool{}
	for port, addresses := range backends {
		err = errors.Join(err, d.Balancer.listen(ctx, kafkad.Loopback(port), addresses))
	}
	return kafkad.Loopback(bootstrap), err
}

// Close kills all processes.
func (d *Deployment) Close() (err error) {
	for _, g := range d.Gateways {
		err = errors.Join(err, g.Kill())
	}
	if d.Mirror != nil {
		err = errors.Join(err, d.Mirror.Kill())
	}
	if d.stopBalancer != nil {
		d.stopBalancer()
		d.Balancer.goroutines.Wait()
	}
	return err
}

// probe returns an error unless a GET request has the status 200.
func (d *Deployment) probe(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	req.Close = true
	client := http.Client{Transport: &http.Transport{TLSClientConfig: d.APITLS}}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	return nil
}
