package check

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/causeway-mirror/causeway/internal/ureplicator/zkconn"
)

// checkZooKeeper reports whether at least one ZooKeeper server responds. A client needs only one reachable server.
func (p *checker) checkZooKeeper(ctx context.Context, key, text string, security zkconn.Security) bool {
	hosts, _ := zkconn.SplitAddress(text)
	responses := make([]string, len(hosts))
	var probes sync.WaitGroup // query all servers concurrently, so that their timeouts do not add up
	for i, host := range hosts {
		probes.Go(func() {
			err := probeZooKeeper(ctx, host, security)
			if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
				err = dial.Err // omit the address from the error message
			}
			if err != nil {
				responses[i] = host + ": " + err.Error()
			}
		})
	}
	probes.Wait()
	failures := slices.DeleteFunc(responses, func(failure string) bool { return failure == "" })
	at := result{OK, key, text, "ZooKeeper responds", ""}
	if len(failures) > 0 {
		at = result{Warning, key, text, strings.Join(failures, "; "), "check that ZooKeeper is running, and check the address and the network"}
	}
	if len(failures) == len(hosts) {
		at.Severity = Error
	}
	p.add(at)
	return at.Severity != Error
}

// probeZooKeeper sends srvr, the only four-letter command that ZooKeeper allows by default. It does not open a session,
// because that would write to the ensemble's transaction log.
func probeZooKeeper(ctx context.Context, address string, security zkconn.Security) error {
	const maxResponse = 4096
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := security.DialTransport(ctx, address, requestTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err = io.WriteString(conn, "srvr"); err != nil {
		return fmt.Errorf("failed to send the srvr command: %w; %s", err, security.TransportAdvice())
	}
	responses, _ := io.ReadAll(io.LimitReader(conn, maxResponse)) // a partial response is enough
	switch text := string(responses); {
	case strings.Contains(text, "not currently serving"), strings.Contains(text, "Mode: read-only"):
		return errors.New("the ZooKeeper server has no quorum")
	case strings.Contains(text, "Mode: "), strings.Contains(text, "srvr is not executed"):
		return nil
	default:
		return errors.New("the server accepts connections, but does not respond like ZooKeeper; " + security.TransportAdvice())
	}
}
