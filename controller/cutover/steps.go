package cutover

import "github.com/causeway-mirror/causeway/internal/status"

// steps has the types that implement the steps of all procedures. Each type lists what it reads and changes. None of them has
// an engine or a Manager, so a step cannot start or cancel a plan.
type steps struct {
	reader           topicReader
	selector         topicSelector
	limitChecker     limitChecker
	routeChecker     routeChecker
	companionChecker companionChecker
	drainer          drainer
	flusher          flusher
	stopper          stopper
	fencer           fencer
	mover            gatewayMover
	releaser         releaser
	clients          clientChecker
	transactions     transactionEnder
	readyWaiter      readyWaiter
	holder           holder
	switcher         switcher
	starter          oppositeStarter
	reverser         reverser
	consumerChecker  consumerChecker
	tools            rebuildTools
	sourceReplacer   sourceReplacer
	copyChecker      copyChecker
	copyReplacer     copyReplacer
	undoChecker      undoChecker
	resumer          resumer
	retirer          retirer

	ignored func() []status.Ignore
}

// outlines describes the procedures: their selectors, the names of their steps, and their texts. Its steps cannot run.
var outlines steps //nolint:gochecknoglobals // it never changes

// newSteps gives each type its dependencies, and the components of a term of leadership.
func newSteps(cfg Config, deps *Deps, l *leader) *steps {
	s := &steps{ignored: deps.Ignored}
	s.reader = topicReader{
		poll:     cfg.Poll,
		source:   deps.Source,
		target:   deps.Target,
		observer: l.observer,
		records:  l.records,
	}
	s.selector = topicSelector{
		route:     deps.Route,
		selection: deps.Selection,
		topology:  deps.Opposite,
		own:       l.own,
		observer:  l.observer,
		pair:      l.pair,
	}
	s.limitChecker = limitChecker{
		readTimeout: cfg.ReadTimeout,
		inventory:   deps.Inventory,
		ignored:     deps.Ignored,
		observer:    l.observer,
		comparer:    l.comparer,
	}
	s.routeChecker = routeChecker{
		readTimeout: cfg.ReadTimeout,
		source:      deps.Source,
		target:      deps.Target,
		configs:     deps.Configs,
		topology:    deps.Opposite,

		stateOnTarget: cfg.StateOnTarget,
		ignored:       deps.Ignored,
	}
	s.companionChecker = companionChecker{
		readTimeout: cfg.ReadTimeout,
		companion:   deps.Companion,
		ignored:     deps.Ignored,
	}
	s.drainer = drainer{
		readTimeout:      cfg.ReadTimeout,
		quiet:            cfg.Quiet,
		groups:           l.groups,
		observer:         l.observer,
		comparer:         l.comparer,
		watcher:          l.watcher,
		reader:           s.reader,
		selector:         s.selector,
		limitChecker:     s.limitChecker,
		companionChecker: s.companionChecker,
	}
	s.flusher = flusher{
		spills:           cfg.Spills,
		configs:          deps.Configs,
		inventory:        deps.Inventory,
		groups:           l.groups,
		observer:         l.observer,
		comparer:         l.comparer,
		reader:           s.reader,
		selector:         s.selector,
		companionChecker: s.companionChecker,
	}
	s.stopper = stopper{
		assignment: deps.Assignment,
		groups:     l.groups,
		observer:   l.observer,
		records:    l.records,
		pair:       l.pair,
	}
	s.fencer = fencer{
		readTimeout: cfg.ReadTimeout,
		stopTimeout: cfg.StopTimeout,
		state:       deps.Store,
		target:      deps.Target,
		selection:   deps.Selection,
		assignment:  deps.Assignment,
		lineage:     deps.Lineage,
		observer:    l.observer,
		records:     l.records,
		gaps:        l.gaps,
		finder:      l.finder,
	}
	s.mover = gatewayMover{
		own:      l.own,
		observer: l.observer,
		records:  l.records,
		registry: l.registry,
	}
	s.releaser = releaser{
		readTimeout: cfg.ReadTimeout,
		events:      deps.Events,
		selection:   deps.Selection,
		configs:     deps.Configs,
		inventory:   deps.Inventory,
		ignored:     deps.Ignored,
		own:         l.own,
		mover:       s.mover,
	}
	s.clients = clientChecker{
		registry:  l.registry,
		inspector: l.inspector,
	}
	s.transactions = transactionEnder{
		events:   deps.Events,
		source:   deps.Source,
		registry: l.registry,
		reader:   s.reader,
	}
	s.readyWaiter = readyWaiter{
		poll:             cfg.Poll,
		target:           deps.Target,
		groups:           l.groups,
		observer:         l.observer,
		selector:         s.selector,
		limitChecker:     s.limitChecker,
		companionChecker: s.companionChecker,
		clients:          s.clients,
		transactions:     s.transactions,
	}
	s.holder = holder{
		poll:             cfg.Poll,
		source:           deps.Source,
		groups:           l.groups,
		registry:         l.registry,
		reader:           s.reader,
		selector:         s.selector,
		limitChecker:     s.limitChecker,
		companionChecker: s.companionChecker,
		clients:          s.clients,
		transactions:     s.transactions,
	}
	s.switcher = switcher{
		stopTimeout: cfg.StopTimeout,
		events:      deps.Events,
		source:      deps.Source,
		target:      deps.Target,
		registry:    l.registry,
		reader:      s.reader,
		fencer:      s.fencer,
		mover:       s.mover,
	}
	s.starter = oppositeStarter{
		addsPartitions: cfg.AddsPartitions,
		selection:      deps.Selection,
		lineage:        deps.Lineage,
		topology:       deps.Opposite,
		own:            l.own,
		observer:       l.observer,
		records:        l.records,
		registry:       l.registry,
		pair:           l.pair,
	}
	s.reverser = reverser{
		quiet:          cfg.Quiet,
		purgedOnTarget: deps.PurgedOnTarget,
		own:            l.own,
		finder:         l.finder,
		registry:       l.registry,
		pair:           l.pair,
		reader:         s.reader,
		starter:        s.starter,
	}
	s.consumerChecker = consumerChecker{
		route:     deps.Route,
		ignored:   deps.Ignored,
		consumers: l.consumers,
	}
	s.tools = rebuildTools{
		readTimeout:   cfg.ReadTimeout,
		createsTopics: cfg.CreatesTopics,
		syncsConfigs:  cfg.SyncsConfigs,
		source:        deps.Source,
		target:        deps.Target,
		sourceAdmin:   deps.SourceAdmin,
		targetAdmin:   deps.TargetAdmin,
		own:           l.own,
		addedHeaders:  deps.forwardHeaders,
		records:       l.records,
		scanner:       l.scanner,
		pair:          l.pair,
	}
	s.sourceReplacer = sourceReplacer{
		source:     deps.Source,
		assignment: deps.Assignment,
		own:        l.own,
		records:    l.records,
		gaps:       l.gaps,
		finder:     l.finder,
		pair:       l.pair,
		reader:     s.reader,
		starter:    s.starter,
		reverser:   s.reverser,
		tools:      s.tools,
	}
	s.copyReplacer = copyReplacer{
		readTimeout:   cfg.ReadTimeout,
		route:         deps.Route,
		target:        deps.Target,
		unboundTarget: deps.UnboundTarget,
		assignment:    deps.Assignment,
		own:           l.own,
		records:       l.records,
		gaps:          l.gaps,
		pair:          l.pair,
		reader:        s.reader,
		tools:         s.tools,
	}
	s.copyChecker = copyChecker{
		quiet:        cfg.Quiet,
		state:        deps.Store,
		selection:    deps.Selection,
		topology:     deps.Opposite,
		observer:     l.observer,
		pair:         l.pair,
		routeChecker: s.routeChecker,
		copyReplacer: s.copyReplacer,
	}
	s.undoChecker = undoChecker{
		target:      deps.Target,
		selection:   deps.Selection,
		topology:    deps.Opposite,
		own:         l.own,
		observer:    l.observer,
		finder:      l.finder,
		tools:       s.tools,
		copyChecker: s.copyChecker,
	}
	s.resumer = resumer{
		selection: deps.Selection,
		groups:    l.groups,
		own:       l.own,
		records:   l.records,
		gaps:      l.gaps,
		pair:      l.pair,
		mover:     s.mover,
	}
	s.retirer = retirer{
		readTimeout: cfg.ReadTimeout,
		route:       deps.Route,
		events:      deps.Events,
		topology:    deps.Opposite,
		records:     l.records,
		gaps:        l.gaps,
		finder:      l.finder,
		pair:        l.pair,
		tools:       s.tools,
	}
	return s
}
