package metasync

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/causeway-mirror/causeway/internal/kafka/admin"
)

// acl parses text such as "allow alice read topic orders". A name that ends with "+" is a prefix. A sixth word is the host.
func acl(text string) admin.Binding {
	f := strings.Fields(text)
	b := admin.Binding{Deny: f[0] == "deny", Principal: "User:" + f[1], Host: "*"}
	b.Operation, _ = kmsg.ParseACLOperation(f[2])
	b.Resource, _ = kmsg.ParseACLResourceType(f[3])
	b.Name, b.Prefixed = strings.CutSuffix(f[4], "+")
	if len(f) > 5 {
		b.Host = f[5]
	}
	return b
}

// acls parses a list that is separated by semicolons.
func acls(text string) (all []admin.Binding) {
	for one := range strings.SplitSeq(text, ";") {
		if strings.TrimSpace(one) != "" {
			all = append(all, acl(one))
		}
	}
	return all
}

// renamedRoute mirrors orders and orders2 to a.orders and a.orders2.
func renamedRoute() *aclInput {
	in := &aclInput{
		principal: "User:mirror", owned: map[admin.Binding]bool{}, origins: map[string][]string{"local": nil},
		prefixes: map[string]string{"": "a.", "ord": "a.ord"},
	}
	for _, name := range []string{"orders", "orders2"} {
		in.topics = append(in.topics, &mirrored{name: "a." + name, sources: []Topic{{Source: name}}})
		in.origins["a."+name] = []string{name}
	}
	return in
}

func TestACLPlan(t *testing.T) {
	t.Parallel()
	const literals = "pending create allow u read topic a.orders; pending create allow u read topic a.orders2"
	merge := func(in *aclInput) {
		in.topics[0].sources = append(in.topics[0].sources, Topic{Source: "secret"})
		in.origins["a.orders"] = []string{"orders", "secret"}
	}
	remove := func(in *aclInput) { in.topics = in.topics[1:] }
	promote := func(in *aclInput) {
		remove(in)
		in.released = map[string]bool{"a.orders": true}
	}
	secondWave := func(in *aclInput) {
		promote(in)
		in.topics[0].sources[0].Promoted = true
		in.clients = principals{"User:u": true}
	}
	const reader, readerCopy = "allow u read topic orders2; ", "allow u read topic a.orders2; allow u read group g; "
	for name, tc := range map[string]struct {
		source, owned, foreign, want string
		change                       func(*aclInput)
	}{
		"a literal ACL is renamed, and other resources are ignored": {
			source: "allow u read topic orders; allow u read topic other; allow u alter cluster kafka-cluster",
			want:   "pending create allow u read topic a.orders",
		},
		"writes are withheld": {
			source: "allow u all topic orders; allow v write topic ord+; allow u write transactionalid tx",
			want:   `pending create allow u read topic a.orders; pending create allow u describeconfigs topic a.orders`,
		},
		"promotion releases the writes of its own topic only": {
			source: "allow v write topic ord+", change: func(in *aclInput) { in.topics[0].sources[0].Promoted = true },
			want: "pending create allow v write topic a.orders",
		},
		"a prefix and a wildcard get the prefix of the rename": {
			source: "allow u read topic ord+; deny v read topic *",
			want:   "pending create allow u read topic a.ord+; pending create deny v read topic a.+",
		},
		"a prefix that matches a foreign topic is replaced": {
			source: "allow u read topic ord+", owned: "allow u read topic a.ord+",
			change: func(in *aclInput) { in.origins["a.ordinary"] = nil },
			want:   literals + "; pending delete allow u read topic a.ord+",
		},
		"a prefix that matches the copy of another source topic": {
			source: "allow u read topic ord+", change: func(in *aclInput) { in.origins["a.ordinary"] = []string{"secret"} }, want: literals,
		},
		"a wildcard without a target prefix": {
			source: "allow u read topic *", change: func(in *aclInput) { in.prefixes = nil }, want: literals,
		},
		"a prefix with an exception for a topic that is not mirrored yet": {
			source: "allow u read topic ord+; deny u read topic orders3", want: literals,
		},
		"a DENY follows a topic that is mapped out of the prefix": {
			source: "deny u read topic ord+", change: func(in *aclInput) { in.topics[1].name, in.origins = "mapped", nil },
			want: "pending create deny u read topic a.ord+; pending create deny u read topic mapped",
		},
		"a merged topic needs the ALLOW on every source": {
			source: "allow u read topic orders; allow v read topic orders; allow v read topic secret; deny w read topic secret", change: merge,
			want: `skipped create allow u read topic a.orders; pending create allow v read topic a.orders;
				pending create deny w read topic a.orders`,
		},
		"a DENY never locks the mirror out, and leaving it out grants nothing": {
			source: "deny mirror write topic orders; deny * read topic orders; allow u read topic orders; allow u read topic orders2",
			want: `skipped create deny mirror write topic a.orders; skipped create deny * read topic a.orders;
				blocked create allow u read topic a.orders; pending create allow u read topic a.orders2`,
		},
		"a target that matches subnets gets their ACLs": {
			source: "allow u read topic orders 10.0.0.0/8; deny u read topic orders 10.1.0.0/16",
			want:   "pending create allow u read topic a.orders 10.0.0.0/8; pending create deny u read topic a.orders 10.1.0.0/16",
		},
		"a DENY that the target would ignore withholds every ALLOW that it restricts": {
			source: `deny u read topic orders 2001:db8::/32; allow u read topic ord+; allow * read topic orders 2001:db8:0:0:0:0:0:1;
				allow u read topic orders 10.0.0.1; allow v read topic orders`,
			owned:  "allow u read topic a.ord+",
			change: func(in *aclInput) { in.ignoresSubnets = true },
			want: `skipped create deny u read topic a.orders 2001:db8::/32; blocked create allow u read topic a.orders;
				blocked create allow * read topic a.orders 2001:db8:0:0:0:0:0:1; pending delete allow u read topic a.ord+;
				pending create allow u read topic a.orders2; pending create allow u read topic a.orders 10.0.0.1;
				pending create allow v read topic a.orders`,
		},
		"a topic that is being padded is not readable": {
			source: "allow u read topic ord+", change: func(in *aclInput) { in.topics[0].waiting = "padding" },
			want: "waiting create allow u read topic a.orders; pending create allow u read topic a.orders2",
		},
		"group ACLs keep their names": {
			source: "allow u read topic ord+; allow u read group bill+; allow u read group __causeway.route",
			want:   "pending create allow u read topic a.ord+; pending create allow u read group bill+",
		},
		"an old target gets no prefixed group ACL, and no ALLOW without its DENY": {
			source: "deny u read group bill+; allow u read group billing", foreign: "allow u read topic a.orders",
			change: func(in *aclInput) { in.literalOnly = true },
			want:   "skipped create deny u read group bill+; blocked create allow u read group billing",
		},
		"only revoked ACLs of this route are deleted": {
			source: "allow keep read topic orders", foreign: "allow w read topic a.orders",
			owned: "allow keep read topic a.orders; allow u read topic a.orders; allow u read group g; allow u read topic a.unmirrored",
			want:  "pending delete allow u read topic a.orders; pending delete allow u read group g",
		},
		"a topic that is no longer mirrored keeps its ACLs when a prefix is replaced": {
			source: "allow u read topic ord+; deny v read topic ord+", owned: "allow u read topic a.ord+; deny v read topic a.ord+",
			change: func(in *aclInput) { in.topics, in.origins["a.ordinary"] = in.topics[1:], nil },
			want: literals + `; pending create deny v read topic a.orders; pending create deny v read topic a.orders2;
				pending delete allow u read topic a.ord+; pending delete deny v read topic a.ord+`,
		},
		"a new topic keeps the ACLs of a prefix that it shares with a released topic": {
			source: "allow u read topic ord+", owned: "allow u read topic a.ord+",
			change: func(in *aclInput) {
				in.topics = in.topics[1:]
				in.released = map[string]bool{"a.orders": true}
				in.origins["a.orders3"] = nil
			},
			want: literals + "; pending create allow u read topic a.orders3; pending delete allow u read topic a.ord+",
		},
		"a revocation on the source reaches only the topics that are still mirrored": {
			source: "allow u read topic ord+; deny u read topic orders", owned: "allow u read topic a.ord+; allow v read topic a.ord+",
			change: func(in *aclInput) { in.topics = in.topics[1:] },
			want: literals + `; pending create allow v read topic a.orders;
				pending delete allow u read topic a.ord+; pending delete allow v read topic a.ord+`,
		},
		"a new prefixed ACL does not reach a topic that is no longer mirrored": {
			source: "allow u read topic ord+; deny v read topic *", change: func(in *aclInput) { in.topics = in.topics[1:] },
			want: "pending create allow u read topic a.orders2; pending create deny v read topic a.orders2",
		},
		"a client of a removed topic keeps its ALLOW ACLs, and gets a new DENY": {
			source: reader + "deny u read group g", owned: readerCopy + "allow u read topic a.orders", change: remove,
			want: "pending create deny u read group g",
		},
		"a client of a removed topic loses a DENY only if the source has the ALLOW that it restricts": {
			source: reader + "allow u read group g", change: remove,
			owned: readerCopy + "allow u read topic a.orders; deny u read group g; allow u read group h; deny u read group h",
			want:  "pending delete deny u read group g",
		},
		"a promoted topic that all principals may describe does not stop a revocation": {
			source: reader, owned: readerCopy + "allow * describe topic a.orders", change: promote,
			want: "pending delete allow u read group g",
		},
		"a promoted topic that all principals may read does not stop a DENY": {
			source: reader + "deny u read group g", owned: readerCopy + "allow * read topic a.orders", change: promote,
			want: "pending create deny u read group g",
		},
		"a promoted topic that all principals may read does not stop a DENY in a later cutover": {
			source: reader + "deny u read group g", owned: readerCopy + "allow * read topic a.orders", change: secondWave,
			want: "pending create deny u read group g",
		},
		"an ACL of the target's owner makes a copy unnecessary": {
			source: "allow u all topic orders", foreign: "allow u all topic a.+", owned: "allow u read topic a.orders",
			want: "pending delete allow u read topic a.orders",
		},
		"an empty source revokes access, but deletes no DENY": {
			owned: "allow u read topic a.orders; deny v read topic a.orders",
			want:  "pending delete allow u read topic a.orders; blocked delete deny v read topic a.orders",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := renamedRoute()
			in.source, in.target = acls(tc.source), acls(tc.owned+";"+tc.foreign)
			for _, b := range acls(tc.owned) {
				in.owned[b] = true
			}
			if tc.change != nil {
				tc.change(in)
			}
			var want, got []string
			for line := range strings.SplitSeq(tc.want, ";") {
				f := strings.Fields(line)
				want = append(want, fmt.Sprint(f[0], " ", f[1], " ", acl(strings.Join(f[2:], " "))))
			}
			for _, c := range planACLs(in) {
				got = append(got, fmt.Sprint(c.Status, " ", c.Action, " ", c.binding))
			}
			require.ElementsMatch(t, want, got)
		})
	}
}

// Each route of a ring copies group ACLs to the next cluster. A revoked ACL must disappear everywhere, also if all
// routes read before any of them writes.
func TestRevokedACLIsNotCopiedBackByAnotherRoute(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 3} {
		for _, simultaneous := range []bool{false, true} {
			clusters, owned := make([]map[admin.Binding]bool, size), make([]map[admin.Binding]bool, size)
			for i := range size {
				clusters[i] = map[admin.Binding]bool{acl("allow admin alter cluster kafka-cluster"): true}
				owned[i] = map[admin.Binding]bool{}
			}
			first, second := acl("allow u read group g"), acl("allow v read group h")
			clusters[0][first], clusters[1][second] = true, true
			settleRing(clusters, owned, simultaneous)
			require.True(t, clusters[1][first] || clusters[0][second], "one of the routes must copy group ACLs")
			delete(clusters[0], first)
			delete(clusters[1], second)
			settleRing(clusters, owned, simultaneous)
			for i := range size {
				require.False(t, clusters[i][first] || clusters[i][second], "cluster %d of %d, simultaneous: %t", i, size, simultaneous)
			}
		}
	}
}

// settleRing runs several rounds of the routes from each cluster to the next.
func settleRing(clusters, owned []map[admin.Binding]bool, simultaneous bool) {
	list := func(i int) []admin.Binding { return slices.Collect(maps.Keys(clusters[i])) }
	for range 10 {
		var writes []func()
		for from := range slices.Backward(clusters) {
			to := (from + 1) % len(clusters)
			changes := planACLs(&aclInput{
				source: list(from), target: list(to), sourceID: strconv.Itoa(from), targetID: strconv.Itoa(to), owned: owned[from],
				readers: Readers{"g": {"orders"}, "h": {"orders"}},
			})
			writes = append(writes, func() { applyTo(clusters[to], owned[from], changes) })
			if !simultaneous {
				writes[len(writes)-1]()
			}
		}
		for _, write := range writes {
			write()
		}
	}
}

func applyTo(target, owned map[admin.Binding]bool, changes []Change) {
	for i := range changes {
		switch c := &changes[i]; {
		case c.Status != Pending:
		case c.Action == Create:
			target[c.binding], owned[c.binding] = true, true
		default:
			delete(target, c.binding)
			delete(owned, c.binding)
		}
	}
}
