package gateways

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/causeway-mirror/causeway/internal/clientswitch"
	"github.com/causeway-mirror/causeway/internal/coordination"
	"github.com/causeway-mirror/causeway/internal/events"
)

// The state can be lost while gateways run, for example with a standby that was replaced. Their clients still depend on
// the topic IDs and the leader epochs of the last switch, so the gateways return their directive to the leader.
//
// An empty state does not show whether it was lost, and the first report can come from an attacker with a stolen token.
// The leader therefore seals each directive with an HMAC whose key is not in the state. A sealed directive that is
// later than the stored one proves the loss, and has only values that a leader has chosen.

// restoreWindow is the time after the first registration in which a switch from before that registration can be
// restored. The time is limited because an operator may have started again with an empty state on purpose, and the
// directives of the earlier state still have valid seals.
const restoreWindow = 10 * time.Minute

type sealKey [sha256.Size]byte

// newSealKey derives the key, because the API also uses the token itself as an HMAC key.
func newSealKey(token string) sealKey {
	return sha256.Sum256([]byte("causeway gateway directives\x00" + token))
}

// seal returns Directive.Seal. digest is the switchDigest of the generation.
func (k sealKey) seal(d *clientswitch.Directive, digest string) string {
	mac := hmac.New(sha256.New, k[:])
	_, _ = fmt.Fprintf(mac, "%q %d %d %t %q %t %s", d.Route, d.Generation, d.Revision, d.OnTarget, d.Active.ID, holdsAll(d.Hold), digest)
	return hex.EncodeToString(mac.Sum(nil))
}

// switchDigest covers everything that is restored from a switch.
func switchDigest(s *clientswitch.Switch) string {
	if s == nil {
		return ""
	}
	hash := sha256.New()
	_, _ = fmt.Fprintln(hash, s.At.Unix(), s.EpochShift, s.Drained)
	for _, name := range slices.Sorted(maps.Keys(s.Topics)) {
		topic := s.Topics[name]
		_, _ = fmt.Fprintf(hash, "%q %x %x %d\n", name, topic.PublicID[:], topic.ID[:], topic.Offsets)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func holdsAll(hold *clientswitch.Hold) bool { return hold != nil && hold.Phase == clientswitch.HoldAll }

// provesLoss reports whether a report has a directive that a leader of this route has sent, and that the state lacks.
func provesLoss(v *View, routeName string, report *clientswitch.Report) bool {
	d := report.Restore
	if d == nil || !v.ahead(report) || d.Route != routeName || d.Version != *report.Applied || d.OnTarget != report.OnTarget {
		return false
	}
	if coordination.IsReplaced(v.cluster(d.OnTarget).ID, d.Active.ID) { // another deployment can have the same token
		return false
	}
	established := !v.UsedSince.IsZero() && v.now.Sub(v.UsedSince) > restoreWindow
	if established && d.Switch != nil && d.Switch.At.Before(v.UsedSince) && d.Generation != v.Generation {
		return false
	}
	return hmac.Equal([]byte(d.Seal), []byte(v.key.seal(d, switchDigest(d.Switch))))
}

// restorable reports whether a sealed directive can replace the stored one. Both must name the same active cluster. A
// gateway that holds all requests may have missed a switch.
func restorable(v *View, d *clientswitch.Directive) bool {
	knowsCluster := d.Active.ID == "" || d.Active.ID == v.cluster(d.OnTarget).ID
	return v.Owned() && v.Hold == nil && d.Compare(v.Version) > 0 && d.OnTarget == v.OnTarget && knowsCluster && !holdsAll(d.Hold)
}

// restore stores a directive for which provesLoss is true, if it is restorable.
func restore(ctx context.Context, r *Registry, from *contact, d *clientswitch.Directive) error {
	if !restorable(r.View(), d) {
		return nil
	}
	restored := false
	err := r.update(ctx, func(v *View) (err error) {
		restored = restorable(v, d) // another leader may have stored that directive
		if !restored {
			return errUnchanged
		}
		if d.Generation > v.Generation && d.Switch != nil {
			v.SwitchedAt = d.Switch.At
			v.EpochShift = d.Switch.EpochShift
			v.Current, err = r.save(ctx, d.Generation, &Switch{Topics: d.WithoutSequences().Switch.Topics, Drained: d.Switch.Drained})
		}
		v.Version = d.Version
		return err
	})
	if err == nil && restored {
		r.deps.Events.EmitStored(events.Event{
			Type:     events.GatewayStateRestored,
			Severity: events.Warning,
			Actor:    from.actor,
			Message: fmt.Sprintf("the stored state of the gateways was lost, and gateway %s (instance %s, token %s) has restored generation %d",
				from.ID, from.Instance, from.actor, d.Generation),
		})
	}
	return err
}
