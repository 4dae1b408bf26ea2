package lifecycle

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// forgeReports sends reports as the thief of a gateway's token would, for some seconds or until the next heal. The thief
// claims a later switch, with sequence numbers that would make the gateways discard batches. The oracle still fails
// if that loses a record.
func (w *world) forgeReports() {
	listed, _ := w.listGateways()
	if len(listed) == 0 {
		return
	}
	var sequences []string
	for producer := range 20 {
		sequences = append(sequences, fmt.Sprintf(`{"id": %d, "epoch": 0, "partition": 0, "last": 1000000}`, producer))
	}
	onTarget := w.topics[0].active != w.sites[0]
	report := fmt.Sprintf(`"id": "thief", "instance": %q, "highest_epoch": %d, "on_target": %t, "applied": {"generation": 100},
		"restore": {"generation": 100, "route": "default", "on_target": %[3]t, "seal": "guess",
		"switch": {"at": %q, "epoch_shift": 1, "topics": {%q: {"offsets": [0], "sequences": [%s]}}}}`,
		w.unique("thief"), math.MaxInt32, onTarget, time.Now().Format(time.RFC3339), w.topics[0].name, strings.Join(sequences, ","))

	addresses := w.apiAddresses()
	client := http.Client{Timeout: 2 * time.Second, Transport: w.transportOf("gateway")}
	send := func(extra string) {
		for _, address := range addresses {
			body := strings.NewReader("{" + extra + report + "}")
			if response, err := client.Post("http://"+address+"/api/v1/gateway-reports", "application/json", body); err == nil {
				_ = response.Body.Close()
			}
		}
	}

	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	var thief sync.WaitGroup
	thief.Go(func() {
		send("")
		for backoff.Sleep(ctx, time.Second) {
			send("")
		}
		send(`"number": 1, "leaving": true, `)
	})
	w.addFault("forged-reports", func() {
		cancel()
		thief.Wait()
	})
}
