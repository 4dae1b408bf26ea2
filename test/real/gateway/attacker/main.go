// Command attacker is the hostile caller of TestHostileCallersCannotStopACutover. It prints "attacking" when every part of
// its attack has reached the target, and runs until it gets SIGTERM.
//
// It is a separate program, so that the test can give it the lowest scheduling priority. A real attacker does not use the
// CPU of the brokers, the mirror and the gateways for its own side of the connections.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

// target is what the attacker knows about a deployment.
type target struct {
	api, token string
	standby    string // the name of the standby cluster
	topic      string

	gateways       []string // the bootstrap servers
	user, password string

	gatewayID string
	producers []int64 // the IDs of the running producers
}

func main() {
	kind := flag.String("as", "", "the kind of caller")
	known := targetFlags()
	flag.Parse()
	if err := run(*kind, known); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func targetFlags() *target {
	t := &target{}
	flag.StringVar(&t.api, "api", "", "the https URL of the API")
	flag.StringVar(&t.token, "token", "", "the stolen token")
	flag.StringVar(&t.standby, "standby", "", "the name of the standby cluster")
	flag.StringVar(&t.topic, "topic", "", "a mirrored topic")
	flag.StringVar(&t.user, "user", "", "the SCRAM user, which is also the prefix of its groups and its transactional ID")
	flag.StringVar(&t.password, "password", "", "the SCRAM password")
	flag.StringVar(&t.gatewayID, "gateway-id", "", "the ID of a real gateway")
	flag.Func("gateway", "the bootstrap server of a gateway; can be repeated", func(address string) error {
		t.gateways = append(t.gateways, address)
		return nil
	})
	flag.Func("producer", "the ID of a running producer; can be repeated", func(text string) error {
		id, err := strconv.ParseInt(text, 10, 64)
		t.producers = append(t.producers, id)
		return err
	})
	return t
}

func run(kind string, t *target) error {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	a := newAttack(ctx)

	switch kind {
	case "none":
	case "anonymous":
		attackAnonymously(t, a)
	case "viewer":
		attackAsViewer(t, a)
	case "gateway":
		attackAsGateway(t, a)
	case "client_without_acls":
		attackWithoutACLs(t, a)
	case "client_with_acls":
		if err := openTransaction(ctx, t); err != nil {
			return err
		}
		attackWithACLs(t, a)
	case "client_with_groups":
		attackWithGroups(t, a)
	default:
		return fmt.Errorf("-as %q: unknown kind of caller", kind)
	}
	a.awaitEffect()
	fmt.Println("attacking")

	<-ctx.Done()
	fmt.Println("attempts that reached the target:", a.counts())
	return nil
}
