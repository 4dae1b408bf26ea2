package lifecycle

// This file has the attacks that run only during cutover commands, because a whole run of them would need too much CPU
// time. They are not faults, so the oracle expects the same results as without them.

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/backoff"
)

// attack sends one request, and waits until its connection or its response ends.
type attack func(context.Context)

// attackLead lets the attacks take their locks and their memory before the command starts.
const attackLead = 20 * time.Millisecond

// manyGroupsDelay stands for so many groups that a failover with groups_not_checked does not wait for group sync.
const manyGroupsDelay = 500 * time.Millisecond

// startAttacks repeats the attacks of the scenario until end is called. The pauses grow, because a command can wait for minutes.
func (w *world) startAttacks(kind string, s selection) (end func()) {
	var attacks []attack
	if w.clients != nil && w.has("small-memory") {
		for _, frame := range hostileFrames() {
			attacks = append(attacks, w.kafkaAttack(frame))
		}
	}
	if w.clients != nil && w.has("hostile-viewer") {
		attacks = append(attacks, w.viewerAttacks(s)...)
	}

	standby := s.topic.active.other.cluster
	if kind == failover && w.has("unchecked-groups") {
		standby.delayListGroups(manyGroupsDelay)
	}

	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for _, send := range attacks {
		running.Go(func() {
			for pause := 200 * time.Millisecond; ctx.Err() == nil; pause *= 2 {
				send(ctx)
				backoff.Sleep(ctx, pause)
			}
		})
	}
	if len(attacks) > 0 {
		time.Sleep(attackLead)
	}
	return func() {
		standby.delayListGroups(0)
		cancel()
		running.Wait()
	}
}

// hostileFrames returns requests for a gateway with 64 MiB, which has 4 MiB each for buffered and for decoded requests.
var hostileFrames = sync.OnceValue(func() [][]byte {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(hostileClient))
	unfinished := func(req kmsg.Request, size uint32) []byte {
		frame := formatter.AppendRequest(nil, req, 0)
		binary.BigEndian.PutUint32(frame, size)
		return frame
	}
	var tagged kmsg.FetchRequestTopic // its five bytes are decoded to a structure with a map
	tagged.UnknownTags.Set(9, nil)
	expanding := &kmsg.FetchRequest{Version: 12, Topics: slices.Repeat([]kmsg.FetchRequestTopic{tagged}, 15_000)}

	return [][]byte{
		formatter.AppendRequest(nil, expanding, 0),
		unfinished(&kmsg.ProduceRequest{Version: 8, Acks: -1}, 1<<20), // the broker gets a part of this write
		unfinished(&kmsg.JoinGroupRequest{}, 50<<20),                  // above the budget
		unfinished(&kmsg.JoinGroupRequest{}, 3<<20),
		unfinished(&kmsg.OffsetCommitRequest{Version: 2}, 3<<20), // it waits for the memory of the previous request
	}
})

func (w *world) kafkaAttack(frame []byte) attack {
	dial := w.clientDialer(memberClient)
	return func(ctx context.Context) {
		conn, err := dial(ctx, "tcp", net.JoinHostPort(gatewayService, bootstrapPort))
		if err != nil {
			return
		}
		defer conn.Close()
		stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
		defer stop()

		_, _ = conn.Write(frame)
		_, _ = io.Copy(io.Discard, conn)
	}
}

// viewerAttacks returns dry runs, long polls and an event stream.
func (w *world) viewerAttacks(s selection) (attacks []attack) {
	api := w.api()
	clients := w.clients
	transport := w.transportOf("viewer")
	destination := s.topic.active.other.name
	for _, one := range []struct{ method, path, body, accept string }{
		{method: http.MethodPost, path: "cutovers?", body: `{"kind": "promote", "dry_run": true, "to": "` + destination + `"}`},
		{method: http.MethodPost, path: "cutovers?", body: `{"kind": "failover", "dry_run": true, "to": "` + destination + `"}`},
		{method: http.MethodGet, path: "wait?timeout=1m&"},
		{method: http.MethodGet, path: "events?since=999999999999999999&wait=5m&"},
		{method: http.MethodGet, path: "events?", accept: "text/event-stream"},
	} {
		url := api + "/api/v1/" + one.path + "route=" + w.routeName
		attacks = append(attacks, func(ctx context.Context) {
			request, _ := http.NewRequestWithContext(ctx, one.method, url, strings.NewReader(one.body)) // the URL is valid
			request.Header.Set("Accept", one.accept)
			response, err := transport.RoundTrip(request)
			if err != nil {
				return
			}
			defer response.Body.Close()

			body, _ := io.ReadAll(response.Body)
			invalid := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusUnprocessableEntity}
			if slices.Contains(invalid, response.StatusCode) { // the attack would test nothing
				clients.fail("viewer-rejected", "%s %s: %s", url, one.body, body)
			}
		})
	}
	return attacks
}
