package status

// Case distinguishes the facts of one reason. It can select a row of effects.txt, and a remedy of Entry.Cases.
type Case string

// The stages of a plan. They apply to all its facts.
const (
	StageRunning      Case = "running"       // the plan has started
	StageOverdue      Case = "overdue"       // its deadline has passed
	StageCommitted    Case = "committed"     // it has passed its point of no return
	StageWithGateways Case = "with_gateways" // it moves the clients of gateways
)

// The cases of the conditions that the status reports.
const (
	CaseStatus     Case = "status"     // any such condition
	CaseOutage     Case = "outage"     // no leader can run a cutover while it holds
	CaseUnselected Case = "unselected" // it concerns a topic that is not mirrored, and the plan has only some topics
	CaseStarting   Case = "starting"   // partitions are starting, so a target topic and its ACLs may not exist yet
	CaseFilling    Case = "filling"    // the offsets differ only until the worker has written its markers
	CaseTooLate    Case = "too_late"   // the clients are paused already, and an earlier step has waited for the status
)

// The cases of requests.
const (
	CasePromoted           Case = "promoted"             // no selected topic is on the source, and some are not mirrored back
	CaseMirroredBack       Case = "mirrored_back"        // the selected topics are mirrored back to the source
	CasePartlyMoved        Case = "partly_moved"         // some selected topics are still on the source
	CasePartlyMirroredBack Case = "partly_mirrored_back" // some are on the source, and some are mirrored back
	CaseLaterWave          Case = "later_wave"           // earlier cutovers have promoted other topics
	CaseRebuilding         Case = "rebuilding"           // a rebuild of the topics has ended early
	CaseStillMirrored      Case = "still_mirrored"       // the route still mirrors topics from a replaced source
	CaseNothingElse        Case = "nothing_else"         // the request, or one of its patterns, selects no other topic
	CaseOpposite           Case = "opposite"             // the other cutover runs in the opposite direction
	CaseReplaced           Case = "replaced"             // the request would cancel the other cutover
	CaseOtherRoute         Case = "other_route"          // another route, or its gateways, cause the fact
	CaseDegraded           Case = "degraded"             // the source responds, but a promote would wait for its repair
	CasePreview            Case = "preview"              // the fact concerns only what follows the cutover
)

// The cases of topics and records.
const (
	CaseSourceMissing  Case = "source_missing"   // the topics do not exist on the source
	CaseOnTarget       Case = "on_target"        // the topic was recreated on the target
	CaseOriginals      Case = "originals"        // the gap has records that applications have written to the target
	CaseDeleted        Case = "deleted"          // a failback would delete the records
	CaseUnlisted       Case = "unlisted"         // the records have appeared since the operator has seen the list
	CaseExported       Case = "exported"         // the command exports the records before it starts
	CaseKept           Case = "kept"             // follows the text of CaseExported if a failback leaves the records on the source
	CaseMayLackRecords Case = "may_lack_records" // the partition has no lag, but its worker reports this reason
	CaseNotRunning     Case = "not_running"      // the partition cannot start without the source
	CaseTopicDelayed   Case = "topic_delayed"    // another fact delays the topic, which is checked again afterwards
	CasePartlyDelayed  Case = "partly_delayed"   // another topic of the application is delayed
	CaseStalled        Case = "stalled"          // the transaction has made no progress while the dry run watched it
	CaseOffsetsLost    Case = "offsets_lost"     // a rebuild deletes committed offsets that have no other copy
	CaseUnreadable     Case = "unreadable"       // a request has failed, so it is unknown whether the reason applies
	CaseDenied         Case = "denied"           // the cluster denies or lacks a request, so waiting is useless
	CaseRejected       Case = "rejected"         // the cluster responds, but rejects the mirror's login, certificate or request
)

// The cases of consumer groups.
const (
	CaseTemporary    Case = "temporary"      // the risk can end without an operator
	CaseLiveMembers  Case = "live_members"   // the members on the standby have outlasted their session timeout
	CaseUsedOnTarget Case = "used_on_target" // clients of the group have used the target before a failover
	CaseNoSkips      Case = "no_skips"       // the group is known to skip no record
	CaseSyncing      Case = "syncing"        // a later round of group sync removes the risk
	CaseMembers      Case = "members"        // the group has members on the target
	CaseTargetOffset Case = "target_offset"  // another client has committed the group's offset on the target
	CaseUnreadGap    Case = "unread_gap"     // the group has not read a known gap on the target
)

// The cases of gateways and their clients.
const (
	CaseSwitch           Case = "switch"            // a promote moves the clients of gateways
	CaseForcedSwitch     Case = "forced_switch"     // a failover moves them
	CaseLaterSwitch      Case = "later_switch"      // a failback prepares the cluster to which they would move back
	CasePausing          Case = "pausing"           // the gateway reports to the leader, but has not confirmed the hold yet
	CaseClient           Case = "client"            // a client of a gateway would stop working
	CaseClosed           Case = "closed"            // only closed connections of the client have caused the fact
	CaseNoCopy           Case = "no_copy"           // the target has no copy of the topic
	CaseUnproven         Case = "unproven"          // the producer may also have used a gateway
	CaseJustAsked        Case = "just_asked"        // the member may not have learned of the hold yet
	CaseDuringHold       Case = "during_hold"       // the fact has lasted or appeared while the clients are paused
	CaseAbortable        Case = "abortable"         // a client switch can abort the transaction
	CaseAbortableStalled Case = "abortable_stalled" // the same, and the status reports the transaction as stalled
)
