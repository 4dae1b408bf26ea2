package loops

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// claim says that a route writes what it takes from a topic with a producer id. The workers of a cluster overwrite each other's markers, since
// offsets have no compare-and-set; so each id that they use is stored apart too, as a marker in a group of its own.
//
// Invariant: the group and the target topic decide the text, and it is never taken away. So no write can lose an id, however late it comes.
type claim struct {
	route  string
	from   Place
	target string
	id     int64
}

// claimMark stands between a route's group and the id. No route's name has it: its parts are not empty.
const claimMark = "@@"

func (c claim) group() string {
	name := Group(c.route) + claimMark + strconv.FormatInt(c.id, 10)
	if c.from.Topic != c.target { // several topics may go to one, and must not share its offset
		name += "@" + c.from.Topic
	}
	return name
}

// text has no times: so it is the same whoever writes it, and stale to who looks for rings.
func (c claim) text() string {
	return encode(Marker{Version: version, Hops: []Hop{{Route: c.route, Cluster: c.from.Cluster, Topic: c.from.Topic, Producers: ids{c.id}, Drop: true}}})
}

func (c claim) store(ctx context.Context, target Notes) error {
	if err := target.SaveGroupNotes(ctx, c.group(), map[string]string{c.target: c.text()}); err != nil {
		return fmt.Errorf("loops: drop: claim producer id %d of topic %s on the target: %w", c.id, c.from.Topic, err)
	}
	return nil
}

// Claim is Announce for who writes records of a source topic beside a route's workers, as the controller does with dead letters. The route's markers
// tell where the topic comes from and goes to; where none does, the error is ErrUnannounced.
func Claim(ctx context.Context, target Notes, route, topic string, id int64) error {
	texts, err := target.GroupNotes(ctx, Group(route))
	if err != nil {
		return fmt.Errorf("loops: drop: read this route's markers on the target: %w", err)
	}
	found := false
	for to, text := range texts {
		m, _ := Parse(text) // what can't be read has no hops
		for _, h := range m.Hops {
			if h.Topic != topic {
				continue
			}
			found = true
			if err := (claim{route: route, from: h.From(), target: to, id: id}).store(ctx, target); err != nil {
				return err
			}
		}
	}
	if !found {
		return fmt.Errorf("%w: no worker has left one of topic %s", ErrUnannounced, topic)
	}
	return nil
}

// needless says that a group holds claims of an id that nobody asks for. There may be as many as partitions, too many to read at each look.
func needless(group string, asked map[string]map[int64]bool) bool {
	_, behind, _ := strings.Cut(group, claimMark)
	number, _, _ := strings.Cut(behind, "@")
	id, err := strconv.ParseInt(number, 10, 64)
	if err != nil {
		return false
	}
	for _, ofTopic := range asked {
		if ofTopic[id] {
			return false
		}
	}
	return true
}

// claims says that the route's marker can't be relied on to keep the ids that the route back needs.
func (w *Watch) claims() bool { return w.cfg.Drop && !w.cfg.Alone }

// maybeClaim stores claims, also those that were stored before: who makes a topic anew has taken them away.
func (w *Watch) maybeClaim(ctx context.Context, topic, target string, producers ids) error {
	if !w.claims() {
		return nil
	}
	for _, id := range producers.with() {
		c := claim{route: w.cfg.Route, from: Place{w.ends.Source, topic}, target: target, id: id}
		if err := c.store(ctx, w.target); !w.answered(unclaimed, err) {
			return err
		}
	}
	return nil
}

// maybeRenewClaims keeps brokers from forgetting the route's claims. It renews all, since who has made one may be gone, and outside of the rounds,
// which partitions wait for.
func (w *Watch) maybeRenewClaims(ctx context.Context) {
	w.rounds.Lock()
	due := w.claims() && len(w.topics) > 0 && time.Since(w.kept) >= renewAfter
	groups := w.unkept
	w.rounds.Unlock()
	if !due && len(groups) == 0 {
		return
	}
	var err error
	if due {
		groups, err = w.target.Groups(ctx, Group(w.cfg.Route)+claimMark)
	}
	listed := due && err == nil
	var unkept []string
	for _, group := range groups {
		notes, failed := w.target.GroupNotes(ctx, group)
		if failed == nil {
			failed = w.target.SaveGroupNotes(ctx, group, notes)
		}
		if failed != nil { // the others shall not expire for it
			unkept, err = append(unkept, group), cmp.Or(err, failed)
		}
	}
	w.rounds.Lock()
	defer w.rounds.Unlock()
	w.answered(unrenewed, err)
	w.unkept = unkept
	if listed {
		w.kept = time.Now()
	}
}
