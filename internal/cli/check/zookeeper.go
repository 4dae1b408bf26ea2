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

	"github.com/causeway-mirror/causeway/internal/zkconn"
)

// checkZooKeeper reports whether at least one address responds. A client needs only one.
func (p *checker) checkZooKeeper(ctx context.Context, key, text string, security zkconn.Security) bool {
	hosts, _ := zkconn.SplitAddress(text)
	said := make([]string, len(hosts))
	var asking sync.WaitGroup // all at once, or those that are silent use up the time of the check
	for i, host := range hosts {
		asking.Go(func() {
			err := probeZooKeeper(ctx, host, security)
			if dial, ok := errors.AsType[*net.OpError](err); ok && dial.Op == "dial" {
				err = dial.Err // without the address
			}
			if err != nil {
				said[i] = host + ": " + err.Error()
			}
		})
	}
	asking.Wait()
	failures := slices.DeleteFunc(said, func(failure string) bool { return failure == "" })
	at := result{OK, key, text, "answers as a ZooKeeper", ""}
	if len(failures) > 0 {
		at = result{Warning, key, text, strings.Join(failures, "; "), "start it, or mend the address or the way to it"}
	}
	if len(failures) == len(hosts) {
		at.Severity = Error
	}
	p.add(at)
	return at.Severity != Error
}

// probeZooKeeper says srvr, the one command that is allowed by default. A session would be written to the ensemble's log.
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
		return fmt.Errorf("ask for its state: %w; %s", err, security.TransportAdvice())
	}
	said, _ := io.ReadAll(io.LimitReader(conn, maxResponse)) // what came counts, however it ended
	switch text := string(said); {
	case strings.Contains(text, "not currently serving"), strings.Contains(text, "Mode: read-only"):
		return errors.New("is a ZooKeeper without a quorum")
	case strings.Contains(text, "Mode: "), strings.Contains(text, "srvr is not executed"):
		return nil
	default:
		return errors.New("takes connections, but does not answer as a ZooKeeper; " + security.TransportAdvice())
	}
}
