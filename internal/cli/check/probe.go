package check

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/kafka/clients"
	"github.com/causeway-mirror/causeway/internal/kafka/cluster"
	"github.com/causeway-mirror/causeway/internal/kafka/errclass"
	"github.com/causeway-mirror/causeway/internal/kafka/probe"
	"github.com/causeway-mirror/causeway/internal/selection"
)

// The keys of the probe's findings. A feature has the key probePrefix + probe.Feature, and a probe.Status as its value.
const (
	probePrefix      = "probe."
	probeSettingsKey = probePrefix + "settings"
	probeTopicKey    = probePrefix + "topic"
)

const probeAgain = "run the probe again, with a longer --timeout if it has expired"

// Probe tests the behaviour of a route's target on a temporary topic with the given name; see probe.Run. The report has
// one finding for each feature, and one with the settings to use. leftover is the finding of the report that says how to
// delete the topic, or nil if the topic is gone.
func Probe(ctx context.Context, r *config.Route, topic string) (report *Report, leftover *Finding, err error) {
	target, err := clients.New(cluster.RoleTarget, r.Target, hclog.NewNullLogger())
	if err != nil {
		return nil, nil, err
	}
	defer target.Close()
	outcome := probe.Run(ctx, target, topic)

	report = &Report{}
	if outcome.Err == nil {
		probeReport{Report: report, route: r, results: outcome.Results}.addAll()
	} else {
		report.add(result{Error, probeTopicKey, topic, "nothing was tested: " + outcome.Err.Error(), probeRemedy(outcome.Err)})
	}
	if outcome.Leftover == nil {
		return report, nil, nil
	}

	report.add(result{
		Severity: Error,
		Key:      probeTopicKey,
		Value:    topic,
		Reason:   "the temporary topic may still exist: " + outcome.Leftover.Error(),
		Fix: fmt.Sprintf("delete it with `kafka-topics.sh --bootstrap-server %s --delete --topic %s`",
			strings.Join(r.Target.Bootstrap, ","), topic),
	})
	return report, report.Findings[len(report.Findings)-1], nil
}

func probeRemedy(err error) string {
	if errclass.Of(err) == errclass.Authorization {
		return "the probe needs Create, Write, Read and Delete on the topics with the prefix " + selection.ProbePrefix
	}
	return "correct that, and " + probeAgain
}

// probeReport turns the results of the rules into findings for one route.
type probeReport struct {
	*Report

	route   *config.Route
	results []probe.Result
}

// probedFeature describes a feature, and what it means for the route.
type probedFeature struct {
	probe.Feature

	title string
	// ifUnavailable is the severity if the target lacks the feature: Error if the route cannot run without it, Warning
	// if the route runs with limits, and Unused if the route does not use it.
	ifUnavailable Severity
	remedy        string // for a target on which the feature is broken or unavailable
}

func (p probeReport) features() []probedFeature {
	ifUsed := func(used bool, severity Severity) Severity {
		if used {
			return severity
		}
		return Unused
	}
	exactlyOnce := !p.route.AtLeastOnce()
	preserves := p.route.PreserveOffsets
	return []probedFeature{
		{probe.AtLeastOnce, "at-least-once delivery", Error, "do not mirror to this target"},
		{
			probe.ExactlyOnce, "exactly-once delivery", ifUsed(exactlyOnce, Error),
			"use --delivery at-least-once (route.delivery), which can store records twice and has no cutovers",
		},
		{probe.Padding, "identical offsets in a log that starts above 0", ifUsed(preserves, Warning), useTranslation},
		{
			probe.Markers, "identical offsets in transactional and compacted topics, and their client switch",
			ifUsed(preserves, Warning), useTranslation,
		},
		{
			probe.Fence, "the fence of a cutover", ifUsed(exactlyOnce, Warning),
			"before a cutover, make sure that no worker is frozen (see docs/guides/disaster-recovery.md#frozen-workers)",
		},
	}
}

func (p probeReport) addAll() {
	statuses := map[probe.Feature]probe.Status{}
	for _, feature := range p.features() {
		found := p.worstOf(feature.Feature)
		isDelivery := feature.Feature == probe.AtLeastOnce || feature.Feature == probe.ExactlyOnce
		if !isDelivery && found.Status == probe.Holds && lacks(statuses[probe.ExactlyOnce]) {
			found = probe.Result{Status: probe.Unavailable, Reason: "it needs exactly-once delivery"}
		}
		statuses[feature.Feature] = found.Status

		at := result{feature.severity(found), probePrefix + string(feature.Feature), string(found.Status), found.Reason, ""}
		switch {
		case at.Severity == OK, at.Severity == Unused:
		case found.Failed:
			at.Fix = probeAgain
		case found.Status == probe.NotTested:
			at.Fix = "ask the target's vendor whether it follows that rule of Apache Kafka"
		default:
			at.Fix = feature.remedy
		}
		p.addTitled(feature.title, at)
	}

	value, advice := p.settings(statuses)
	p.addTitled("settings to use", result{OK, probeSettingsKey, value, advice, ""})
}

func (p probeReport) addTitled(title string, at result) {
	p.add(at)
	p.byResult[at].title = title
}

// lacks reports whether a feature is known not to work.
func lacks(status probe.Status) bool { return status == probe.Broken || status == probe.Unavailable }

// worstOf combines the results of a feature's rules. The reason describes every broken rule, or else the worst rule.
func (p probeReport) worstOf(feature probe.Feature) probe.Result {
	rank := func(r probe.Result) int {
		order := []probe.Status{probe.Holds, probe.NotTested, probe.Unavailable, probe.Broken}
		if r.Failed {
			return 2*slices.Index(order, r.Status) + 1
		}
		return 2 * slices.Index(order, r.Status)
	}

	worst := probe.Result{Status: probe.Holds}
	var broken []string
	for _, r := range p.results {
		if r.Feature != feature || r.Optional && r.Status == probe.Unavailable {
			continue
		}
		if rank(r) > rank(worst) {
			worst = r
		}
		if r.Status == probe.Broken {
			broken = append(broken, fmt.Sprintf("rule %q: %s, so %s", r.Name, r.Reason, r.Risk))
		}
	}

	switch {
	case worst.Status == probe.Broken:
		worst.Reason = strings.Join(broken, "; ")
	case worst.Status == probe.NotTested && worst.Failed:
		worst.Reason = fmt.Sprintf("rule %q: %s", worst.Name, worst.Reason)
	case worst.Status == probe.NotTested:
		worst.Reason = fmt.Sprintf("rule %q: %s; the other rules hold", worst.Name, worst.Reason)
	}
	return worst
}

func (f probedFeature) severity(found probe.Result) Severity {
	switch {
	case found.Status == probe.Holds:
		return OK
	case found.Status == probe.Unavailable:
		return f.ifUnavailable
	case found.Status == probe.Broken && f.Feature == probe.ExactlyOnce && f.ifUnavailable == Unused:
		return Warning // the route already has the setting that the probe would advise
	case found.Status == probe.Broken:
		// The mirror takes an accepted DeleteRecords or WriteTxnMarkers request for proof that the feature works.
		return Error
	case found.Failed && f.ifUnavailable == Error:
		return Error
	}
	return Warning
}

// settings returns the flags that the target needs, and the reason.
func (p probeReport) settings(statuses map[probe.Feature]probe.Status) (value, reason string) {
	failed := slices.ContainsFunc(p.results, func(r probe.Result) bool { return r.Failed })
	switch {
	case lacks(statuses[probe.AtLeastOnce]):
		return "none", "no setting makes this target safe"
	case lacks(statuses[probe.ExactlyOnce]):
		return "--delivery at-least-once", ""
	case failed:
		return "unknown", "the probe is incomplete"
	case statuses[probe.Padding] == probe.Broken, statuses[probe.Markers] == probe.Broken:
		return "defaults", "do not use --preserve-offsets"
	case statuses[probe.Markers] == probe.Holds:
		return "defaults", "--preserve-offsets works too"
	case statuses[probe.Padding] == probe.Holds:
		return "defaults", "--preserve-offsets works only for topics without transactions, compaction and filters"
	}
	return "defaults", "--preserve-offsets works only for logs that start at 0, without transactions, compaction and filters"
}
