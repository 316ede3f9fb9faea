package main

// mutant is one deliberate error: a text in a file that is replaced, and the tests of the simulation one of which must fail.
type mutant struct {
	name, file string
	old, new   string
	test       string // go test -run, without ^Test
}

const (
	seeds       = "Seeds$"
	update      = "UpdateOneAtATime$"
	partition   = "Partition$"
	room        = "RoomComesFree$"
	ended       = "EndedStaysEnded$"
	drain       = "Drain$"
	removed     = "RemoveNode$"
	loss        = "NodeLoss$"
	lost        = "AllManagersLost$"
	sleeps      = "LeaderSleeps$"
	wild        = "WildClocks$"
	flapping    = "Flapping$"
	stale       = "StaleLeader$"
	order       = "TasksLeaveInOrder$"
	first       = "UpdateStartsFirst$"
	harms       = "UpdateNeverHarms$"
	data        = "Volumes$"
	containers  = "OrderOfContainers$"
	deadline    = "InitContainersHaveTime$"
	again       = "InitContainersHaveTimeAgain$"
	failover    = "Failover$"
	shares      = "Shares$"
	removedNode = "RemovedNodeShares$"
	copies      = "ImageCopies$"
	overlap     = "WritersNeverOverlap$"
	home        = "HostPathStays$"
	second      = "SecondImageCopy$"
	waysIn      = "WaysIn$"
	outlasts    = "ProbationOutlastsNextRevision$"
	everyAction = "LifecycleFaults$"
	content     = "ContentChangesOnlyWhenAsked$"
)

const choice, targetImages = "runtime/policy/imagechoice/", "controllers/reconciler/target_images.go"

const lifecycle = "runtime/host/containers/lifecycle/"

var mutants = []mutant{
	// the ground
	{"store: guards are ignored", "runtime/store/memstore/memstore.go", "if have != op.Guard {", "if have != op.Guard && false {", seeds},
	{"tx: changes are written without a guard", "runtime/control/tx.go", "return store.UpdateOp(w.new), true",
		"op := store.UpdateOp(w.new)\n\top.Guard = store.Any\n\treturn op, true", seeds},
	{"leader: goes on committing after another took over", "runtime/sim/actor.go", "case a.fenced:", "case a.fenced && a.w == nil:", seeds},
	{"leader: a stale one is not fenced", "runtime/sim/actor.go", "case a.fenced:", "case a.fenced && a.w == nil:", stale},

	// jobs
	{"jobs: a counted task stays on the list", "controllers/internal/jobplan/count.go", "} else if !p.countTask(t) {", "} else if !p.countTask(t) || len(numbers) > 1 {", "Jobs$"},
	{"jobs: tasks that are stopping do not count for parallelism", "controllers/internal/jobplan/jobplan.go", "p.start(want - len(p.open))", "p.start(want - len(going))", "Jobs$"},
	{"jobs: a task whose container is gone starts again", "controllers/agent/tasks/decide.go", `case s == nil && t.Spec.Job != "" &&`,
		`case s == nil && t.Spec.Job == "?" &&`, "JobIsInterrupted$"},
	{"jobs: a task waits for the node that its volume has left", "runtime/policy/stranded.go", "if !isSilent && !mayHang {",
		"if !isSilent || !mayHang {", "CronJobFollowsAFailover$"},
	{"jobs: a completion counts although a failover has lost its writes", "runtime/policy/stranded.go",
		"return isWritten && hasFailedOver && !isTaskNewer", "return isWritten && hasFailedOver && isTaskNewer",
		"CompletionDuringAFailoverIsNoSuccess$"},
	{"jobs: a migration is left to finish on data that was left behind", "controllers/reconciler/observe_tasks.go",
		"if policy.IsMigration(t) && o.losesVolume(t) {", "if false {", "PromotionStopsAMigrationOnAReadyNode$"},

	// the limits of projects
	{"limits of projects: a write that was overtaken is stored", "runtime/api/boundary/turn.go",
		"store.TurnOp(rev)", "store.TurnOp(rev + 1<<40)", "Projects$"},
	{"limits of projects: an admin's write takes no turn", "runtime/api/boundary/turn.go",
		"if slices.ContainsFunc(ops, mayNarrow) {", "if slices.ContainsFunc(ops, mayNarrow) && false {", "Projects$"},
	{"limits of projects: a service gets tasks beyond the ceiling", "controllers/reconciler/slots_fill.go",
		"if !ok || !rs.fitsCeiling(s) {", "if !ok {", "Projects$"},
	{"limits of projects: a job needs no grants", "controllers/jobs/jobs.go",
		"cmp.Or(limits.Lacking(), supplies.Missing)", "cmp.Or(supplies.Missing)", "Projects$"},
	{"limits of projects: a task follows a Secret without its grant", "controllers/secrets/withheld.go",
		"if p.isWithheldFrom(t) {", "if p.isWithheldFrom(t) && false {", "Projects$"},

	// fences
	{"fences: a rollback restores internal", "apis/v1/revision.go", "s.Spec.Internal = internal", "_ = internal", "RollbackKeepsTheFence$"},
	{"fences: a task that runs keeps its fence", "controllers/fences/fences.go", "if fence.Own(t).Equal(due) {",
		"if fence.Own(t).Equal(due) || t.Status.Ready {", "FenceChangesInPlace$"},
	{"fences: a node reports one that it could not set", "controllers/agent/tasks/fences.go", "wasSet && f.failed[owner] == nil", "wasSet",
		"FenceCrossings$"},
	{"fences: a guest gains the exception of its owner", "controllers/agent/tasks/fences.go", "fence.Of(f.cluster, t, guests[name]...)",
		"fence.Of(f.cluster, t, guests[name][:0]...)", "FenceCrossings$"},
	{"fences: an expired trial lifts one on a node that is cut off", "controllers/agent/tasks/rollback.go",
		"out.Spec.Internal = t.Spec.Internal", "_ = t", "ExpiredTrialKeepsTheFenceUntilTheLeaderLiftsIt$"},

	// CronJobs
	{"cronjobs: a time that was decided starts again", "controllers/internal/jobplan/timetable.go", "return v1.MissClockWasAhead", `return ""`, "CronYear$"},
	{"cronjobs: a clock that was ahead silences the job", "controllers/internal/jobplan/timetable.go", "d.rewind()", "_ = d.rewind", "CronYear$"},
	{"cronjobs: an outage leaves no record", "controllers/internal/jobplan/timetable.go", "if jumped {", "if jumped && false {", "CronYear$"},
	{"cronjobs: a restore repeats the last run", "controllers/jobs/cronjobs.go", "jobplan.LostRuns(p.cronJob, st.RunRecord, st.Recovered)", "st.RunRecord", "CronYear$"},
	{"cronjobs: the leader does not wait for the node to hand over", "controllers/jobs/binding.go", "case current && report.Released:",
		"case p.cronJob.Spec.Node != b.Node:", "BoundCronJobHandsOver$"},

	// the engine
	{"engine: runs before it has seen its own commit", "runtime/control/engine.go", "p.lastCommit = rev\n", "p.lastCommit = 0 * rev\n", seeds},
	{"engine: does not end when it is deposed", "runtime/control/engine.go", "if errors.Is(err, store.ErrFenced) || ctx.Err() != nil {",
		"if ctx.Err() != nil {", seeds},
	{"engine: a lost watch is forgotten", "runtime/control/engine.go", "e.scheduleAll(i, before)\n\t\te.scheduleAll(i, e.snap)",
		"if before == nil {\n\t\t\te.scheduleAll(i, e.snap)\n\t\t}", seeds},
	{"engine: Result.After is forgotten", "runtime/control/engine.go", "if res.After > 0 {", "if res.After < 0 {", seeds},
	{"engine: a failed reconcile is not tried again", "runtime/control/engine.go", "e.queue.add(it, e.Now().Add(wait))", "_ = wait", seeds},
	{"collector: an owner of the same name will do", "runtime/control/collector.go", "return ok && o.Meta().UID == w.UID", "return ok && o != nil", seeds},
	{"snapshot: an index keeps what has moved", "runtime/control/snapshot.go", "indexOf(s).Delete(e)", "_ = e", seeds},

	// the leader's controllers
	{"reconciler: forgets to count", "controllers/reconciler/slots_fill.go", "rs.count++", "rs.count += 0", seeds},
	{"reconciler: no task is ever lost", "controllers/reconciler/observe_tasks.go", `return t.Spec.Node != "" && (n == nil || n.Status.State == v1.NodeDown)`,
		`return t.Spec.Node == "" && n != nil`, partition},
	{"reconciler: a replacement leaves the old task", "controllers/reconciler/slots_fill.go", "rs.plan.removeTask(old, why)\n\treturn true", "_ = old\n\treturn true", seeds},
	{"reconciler: updates two at once", "controllers/reconciler/update.go", "most := u.how.Parallelism - busy",
		"most := u.how.Parallelism + 1 - busy", update},
	{"reconciler: the older task stops first", "controllers/reconciler/update.go", "case !worthKeeping(t) ||", "case worthKeeping(t) ||", first},
	{"reconciler: the next replacement starts too early", "controllers/reconciler/update.go", "if wait := u.untilHealthy(t, need); wait > 0 {\n\t\t\tbusy++", "if wait := u.untilHealthy(t, need); wait > need {\n\t\t\tbusy++", harms},
	{"reconciler: the older task goes too early", "controllers/reconciler/observe_tasks.go", "return max(need-up, 0)", "return max(need-2*up, 0)", harms},
	{"reconciler: believes the clocks of nodes", "controllers/reconciler/observe_tasks.go", "up := o.up.of(t, o.now)", "up := max(o.up.of(t, o.now), 24*time.Hour)", harms},
	{"reconciler: a task that crashed makes way for one that never ran", "controllers/reconciler/slots.go", "i > 0 || !worthKeeping(t) ||", "i > 0 || !t.Status.Ready ||", harms},
	{"way back: a server that has exited takes over", "controllers/reconciler/slots.go", "return !policy.IsServer(want.svc)",
		"return !policy.IsServer(nil)", "WayBackKeepsTheTask$"},
	{"way back: a revision has the host name of its task", "controllers/reconciler/observe_revisions.go",
		"r.Spec.Template.Hostname = writtenHostname(tx, svc, r)", "", "WayBackKeepsTheTask$"},
	{"vip: leads to tasks that are not ready", "controllers/vip/vip.go", "state && t.Status.Ready &&", "state &&", seeds},
	{"vip: releases a task before the nodes have said so", "controllers/vip/draining.go", "if lack || mayBeProxied(", "if !lack && lack || mayBeProxied(", order},
	{"ingress: reports a turn before the process has applied it", "controllers/addons/ingress/ingress.go", "case s.revision <= applied:",
		"case s.revision <= applied+1:", "IngressLetsTasksLeaveInOrder$"},
	{"ingresses: a wrong certificate replaces a good one", "controllers/addons/ingress/certificates.go", `(p.reason == "" || !valid)`,
		`(p.reason == "" || valid)`, "IngressCertificates$"},
	{"ingresses: ready before the nodes serve", "controllers/addons/ingress/nodes.go", "case report.Turn < st.Turn:", "case report.Turn < 0:",
		"IngressIsReadyOnlyWhenServed$"},
	{"reconciler: the image is not pinned", targetImages, "t.Spec.ImageDigest = digest", `t.Spec.ImageDigest = ""`, seeds},
	{"reconciler: a registry wins over a pushed image", choice + "history.go", "if !record.Imported {", "if true {", "TagMeansOneThing$"},
	{"content: a changed Secret resolves the tag", choice + "imagechoice.go", "if c.changesOnlySources() || c.mayKeep(image) {",
		"if c.mayKeep(image) {", content},
	{"content: any earlier template gets its old content", choice + "imagechoice.go", "case c.IsTakenBack, c.Running == nil:", "case true:", content},
	{"content: an undo is an edit", choice + "imagechoice.go", "case annotations[v1.AnnotationUndone] == rollout.Name():", "case false:", content},
	{"content: Compose resolves at each edit", "apis/v1/image.go", `policy == "" && m.Annotations[AnnotationCompose] != ""`, "false", content},
	{"content: a pull outlasts a pin", choice + "history.go", "record.Spec.Pulled && !h.isSuperseded(record)", "record.Spec.Pulled", content},
	{"content: a change is no event", targetImages, `p.event(v1.ReasonImageChanged, "%s", strings.Join(news, "; "))`, "", content},
	{"content: a change is not in the history", targetImages, "p.newContent = news", "", content},
	{"content: an old task answers for the registry", "controllers/reconciler/target.go", " || want.predatesReturn(t)", "", "UnpinDuringUpdate$"},
	{"content: a drain adds the image's check", targetImages, "v1.AnnotationHealthcheck, b.image.Healthcheck)",
		"v1.AnnotationHealthcheck, b.svc.Metadata.Annotations[v1.AnnotationHealthcheck])", "ImageHealthcheck$"},
	{"images: a pulled tag does not follow the registry", "controllers/images/images.go", "i.Spec.Digest = digest", "", "TagMeansOneThing$"},
	{"images: an older task overrules a pull", "controllers/images/images.go", "t.Metadata.UID <= newest", "newest == 0", "PullOutlastsOlderTasks$"},
	{"reconciler: the image before is forgotten", "controllers/reconciler/status.go", "return append([]string{left}, rest...)", "return rest", seeds},
	{"reconciler: writes on every run", "controllers/reconciler/status.go", "With(available, rs.now).With(updated, rs.now)",
		"With(available, rs.now).With(updated, rs.now)\n\tst.Conditions[0].TransitionTime = rs.now", seeds},
	{"scheduler: ignores memory", "controllers/scheduler/filters.go", "return fits(reservations(t).Memory, n.free().Memory)", "return true", seeds},
	{"scheduler: forgets what it just placed", "controllers/scheduler/cache.go", "c.assign(t, n)", "_ = c.assign", seeds},
	{"scheduler: does not hear that room came free", "controllers/scheduler/inputs.go", `if new == nil || new.Spec.Node == "" {`,
		"if new == nil {\n\t\treturn false\n\t}\n\tif new.Spec.Node == \"\" {", room},
	{"scheduler: a cordoned node gets tasks", "controllers/scheduler/filters.go", "return !n.node.Spec.Unschedulable ||", "return n.node != nil ||", drain},
	{"scheduler: ignores constraints", "controllers/scheduler/placement.go", `return unmet(t, n) == ""`, "return n.node != nil", seeds},
	{"scheduler: a task goes where its volume is not", "controllers/scheduler/volumes.go", `case v.Node != "" && v.Node != n.name:`,
		`case v.Node != "" && v.Node != n.name && false:`, "TaskWaitsForTheNodeOfItsVolume$"},
	{"agent: two tasks write one volume", "controllers/agent/tasks/volumes.go", "before(x, t) || running.of[x.Metadata.Name]",
		"before(x, t) && before(t, x)", data},
	{"writers: the next task writes before the lease of the last one is over", "controllers/volumes/writers.go", "return left <= 0", "return left != 0", removedNode},
	{"writers: a task that is asked to stop is taken for over", "controllers/volumes/writers.go", "certain && deleted && !v1.HeldByNode(t)",
		"certain && deleted", shares},
	{"writers: the tasks of a removed node are taken for over", "runtime/control/collector.go", " && !slices.ContainsFunc(o.Meta().Finalizers, onLeader)",
		" && slices.ContainsFunc(o.Meta().Finalizers, func(string) bool { return true })", removedNode},
	{"writers: writers of shared storage do not stop first", "apis/v1/stopcause.go", "case either((*TaskTemplate).WritesStorage):",
		"case either((*TaskTemplate).WritesStorage) && false:", overlap},
	{"writers: a successor gets a node while its predecessor stops", "controllers/scheduler/permit.go", "&& !t.Status.Phase.Terminal()",
		"&& t.Metadata.Deleted.IsZero()", overlap},
	{"writers: a Compose service leaves its host path", "controllers/reconciler/task.go", "b.tieToHome(t, s)", "b.tieToHome(t, slot{})", home},
	{"standby: takes over before the lease is over", "runtime/host/volumes/standby/follower.go",
		"!losesTooMuch && now >= f.fencedAt()", "!losesTooMuch && now >= f.quietSince", failover},
	{"standby: forgets the leases that it grants", "runtime/host/volumes/standby/follower.go",
		"f.grants.add(r.Duration(), now)\n\tf.quietSince, f.silence = now, afterRenewal(r, now)\n\treturn Granted", "return Granted", failover},
	{"standby: overlooks the leases of the managers", "runtime/host/volumes/standby/delegation.go",
		"&& f.isSoleGrantor() && isPrompt", "&& isPrompt", "LeaseIsWaitedOut$"},
	{"standby: a short lease ends a longer one", "runtime/host/volumes/standby/delegation.go",
		"max(g.fencedAt, now+v1.LeaseWait(lease))", "now+v1.LeaseWait(lease)", "LeaseIsWaitedOut$"},
	{"standby: a delegation of leases is never revoked", "runtime/host/volumes/standby/delegation.go",
		"case verdict != Granted:", "case verdict == Refused:", "LeaseOutlastsSmallFaults$"},
	{"standby: grants no lease without the managers", "runtime/host/volumes/standby/follower.go",
		"case node != f.view.From:", `case node != "":`, failover},
	{"standby: calls an old copy current", "runtime/host/volumes/standby/follower.go",
		"!f.Time.IsZero() && now < lateAt", "!f.Time.IsZero()", "LossBeyondMaxLoss$"},
	{"standby: forgets that it is outdated at a restart", "runtime/host/volumes/standby/follower.go",
		"f.Save(true) != nil", "f.Save(false) != nil", "OutdatedStandby$"},
	{"standby: overwrites the data of the returning node", custody + "copy.go",
		"arrived < s.v.Standby.Failover || neverHandedOver", "arrived < 0 && neverHandedOver", failover},
	{"primary: writes without a verdict", "runtime/host/volumes/standby/primary.go",
		"return verdict == Granted || p.Excused()", "return verdict != Refused || p.Excused()", failover},
	{"primary: excuses itself", "runtime/host/volumes/standby/primary.go",
		"return p.Terms.Excuse != 0", "return p.behind != 0", failover},
	{"primary: writes beyond maxLoss without saying so", "runtime/host/volumes/standby/primary.go",
		"if p.behind == 0 && !p.covered(now) {", "if p.behind == 0 && !p.hasCopy {", "LossBeyondMaxLoss$"},
	{"primary: vouches for a writer without a lease", "runtime/host/volumes/standby/primary.go",
		"w.Unleased = unleased; !checked || len(unleased) > 0", "w.Unleased = nil; !checked", "FailoverTurnedOn$"},
	{"primary: counts a copy from before a restore", "runtime/host/volumes/standby/primary.go",
		`p.setReplaced(p.Terms.Node != "", lost); err != nil`, "p.setReplaced(false, lost); err == nil", "FailoverUndoesNoRestore$"},
	{"failover: does not wait for the standby", "controllers/scheduler/internal/volumes/failover.go",
		"(!m.Forced() || m.Arrived != m.Turn)", "!m.Forced()", failover},
	{"failover: a leader whose clock is behind cancels it", "controllers/scheduler/internal/volumes/expiry.go",
		"(hasStayed || hasBegun)", "(hasStayed || hasBegun && false)", "FailoverOutlastsALeaderWhoseClockIsBehind$"},
	{"failover: goes beyond maxLoss", "controllers/scheduler/internal/volumes/failover.go",
		"!begun && !st.Fenceable()", "!begun && st.MaxLoss == 0", "LossBeyondMaxLoss$"},
	{"move: the rest is fetched while tasks may still write", "controllers/agent/volumes/move.go", "v1.MoveStopsTasks(v) && m.Still == m.Turn", "v1.MoveStopsTasks(v)", data},
	{"move: what was said before it was cancelled counts", "controllers/scheduler/internal/volumes/move.go", "m.Turn = max(m.Turn, m.Still, m.Near, m.Arrived, m.Cleared) + 1", "m.Turn = max(m.Turn, 1)", data},
	{"move: goes on after somebody cancelled it", "controllers/scheduler/internal/volumes/move.go", "case m.To != \"\" && m.To != to:", "case m.To != \"\" && m.To != to && m.Turn < 0:", data},
	{"move: a copy that is left over stays", "controllers/scheduler/internal/volumes/move.go", "\tm.Leftovers[node] = m.Turn\n", "\t_ = node\n", data},
	{"move: tasks do not stop for it", "controllers/reconciler/observe_tasks.go", "case v1.MoveStopsTasks(v),", "case v1.MoveStopsTasks(v) && at == t.Spec.Node && at == \"\",", data},
	{"kept: a task is placed while its volume waits for kept data", "controllers/scheduler/internal/volumes/volumes.go", "cmp.Or(v1.StepReason(v), kept.Reason(v))",
		"cmp.Or(v1.StepReason(v), kept.Reason(v)[:0])", "KeptData"},
	{"kept: tasks do not stop for a restore", "controllers/reconciler/observe_tasks.go", "case v.Status.Step.Turn != 0:", "case v.Status.Step.Turn < 0:", "KeptData"},
	{"drain: a task goes before its successor is ready", "controllers/reconciler/slots.go", "return t.Status.Ready\n}", "return true\n}", drain},
	{"drain: all tasks of a service at once", "controllers/reconciler/slots_move.go", "case len(rs.slots.leaving) > 0 ||", "case len(rs.slots.leaving) < 0 ||", drain},
	{"drain: the old task stays for ever", "controllers/reconciler/slots.go", "case sl.canTakeOver(p, next, t):", "case !sl.canTakeOver(p, next, t) && p.writesLeft < 0:", drain},
	{"loss: a service that keeps its tasks is not asked", "controllers/internal/placement/standin.go", "return 0, loss != nil", "return 0, false", loss},
	{"collector: what a removed node held stays", "runtime/control/collector.go", "return terminating(o) && home != (meta.Key{}) && !tx.exists(home)", "return false && home == (meta.Key{})", removed},
	{"loss: a task is given up before its stand-in has room", "controllers/reconciler/slots_move.go",
		"case hasRoom || !sl.mayAwaitNode(s, t):", "case hasRoom || sl.mayAwaitNode(s, t):", "FlappingLink$"},
	{"nodes: an unplugged leader blames the others", "controllers/nodes/absence.go",
		"case isolated:", "case isolated && left > grace:", "ShortAbsences$"},
	{"writers: a node does not wait for another service", "controllers/agent/tasks/writers.go",
		"if !departs || sameOwner ||", "if !departs || !sameOwner ||", "RenamedWriter$"},
	{"writers: the scheduler does not wait for another node", "controllers/scheduler/writers.go",
		"nodeWaits := sameNode && ", "nodeWaits := ", "RenamedWriter$"},
	{"homes: a renamed service forgets its data", "controllers/reconciler/slots_data.go",
		"len(paths) == most", "len(paths) > most", "RenamedWriterStaysWithData$"},
	{"scheduler: a sick node gets tasks", "controllers/scheduler/filters.go", "\tworkingDisk,\n", "", "OnlyNodeIsSick$"},
	{"nodes: never down", "controllers/nodes/nodes.go", "return v1.NodeDown, 0", "return v1.NodeSuspect, 0", partition},
	{"nodes: a new leader gives no grace", "controllers/nodes/heartbeats.go", "m = incarnation{uid, now}", "m = incarnation{uid, time.Time{}}", lost},
	{"nodes: a leader that stood still thinks all dead", "controllers/nodes/heartbeats.go", "now.Sub(b.lastUsed) >= b.silence", "now.Sub(b.lastUsed) < 0", sleeps},
	{"nodes: a time to come stays in the condition", "controllers/nodes/nodes.go", "all[i].TransitionTime = now\n", "all[i].TransitionTime = all[i].TransitionTime.Add(0)\n", wild},
	{"update: an init container that ends is no progress", "controllers/reconciler/uptime.go", "return t.Status.Initialized + 1", "return 1", deadline},
	{"update: init containers that run again have no time of their own", "controllers/reconciler/uptime.go", "far < m.best && m.again < rollback.MaxFailures", "far < m.best && m.again < 0", again},
	{"reconciler: does not hear since when a node is down", "controllers/reconciler/inputs.go", " && stateSince(a).Equal(stateSince(b))", "", wild},
	{"reconciler: replaces what is only suspected", "controllers/reconciler/observe_tasks.go", `t.Spec.Node != "" && (n == nil || n.Status.State == v1.NodeDown)`,
		`t.Spec.Node != "" && (n == nil || n.Status.State != v1.NodeReady)`, flapping},
	{"nodes: a new leader calls the silent ready", "controllers/nodes/nodes.go", "if !heard && worse(", "if heard && worse(", seeds},

	// cold starts
	{"cold start: nodes get no time to boot", "controllers/nodes/nodes.go", "if !heard && c.isBooting(", "if !heard && false && c.isBooting(", "ColdStart$"},
	{"cold start: the next leader does not wait", "controllers/nodes/coldstart.go", "return reason == v1.ReasonBooting || overdue", "return overdue", "ColdStart$"},
	{"cold start: every leader has one", "controllers/nodes/heartbeats.go", "return b.back != nil && !b.back[node]", "return !b.back[node]", "WarmStart$"},

	// rebalancing
	{"rebalance: the task goes before its successor is healthy", "controllers/reconciler/slots_move.go", " || !st.Ready || st.Restarts > 0", "", "Rebalance$"},
	{"rebalance: the successor need not stay ready", "controllers/reconciler/slots_move.go", "max(sl.svc.Spec.MinHealthyTime(), v1.DefaultHealthyTime)", "sl.svc.Spec.MinHealthyTime()", "RebalanceFails$"},
	{"rebalance: the successor goes to any node", "controllers/reconciler/slots_move.go", "next.Annotate(v1.AnnotationFollowsOn, to)", `next.Annotate(v1.AnnotationFollowsOn, "")`, "RebalanceOff$"},
	{"rebalance: the setting is ignored", "controllers/scheduler/balancer.go", "on: cluster.Spec.Rebalances(),", "on: true,", "RebalanceOff$"},
	{"rebalance: each change of a status is looked at", "controllers/scheduler/balancer.go", "return b.Memory.waiting || cameOrWent", "return b.Memory != nil || cameOrWent", "RebalanceCostsNothing$"},
	{"rebalance: a difference of one is too much", "controllers/scheduler/balancer_plan.go", "return from.tasks-to.tasks >= 2 &&", "return from.tasks-to.tasks >= 1 &&", "RebalanceEnds$"},
	{"rebalance: a node gets tasks at once", "controllers/scheduler/balancer_plan.go", "if wait := p.untilStable(m.to); wait > 0 {", "if wait := p.untilStable(m.to); wait < 0 {", "RebalanceSingles$"},
	{"rebalance: the node need not fit", "controllers/scheduler/balancer_plan.go", "isFeasible(successorOf(x.svc, t), to) && ", "", "RebalancePlacement$"},
	{"rebalance: a node is tried for ever", "controllers/scheduler/balancer_plan.go", "if f.Attempts >= maxAttempts {", "if f.Attempts < 0 {", "RebalanceFails$"},
	{"rebalance: a flapping node is like any other", "controllers/scheduler/balancer_memory.go", "is.outages = was.outages + 1", "is.outages = 1", "RebalanceFlapping$"},
	{"ties: changed files hold nothing", "runtime/policy/ties/ties.go", "case r.Status.ChangedFiles:", "case r.Status.ChangedFiles && false:", "FilesSavedAtStopReachSuccessor$"},
	{"ties: the host name stays behind", "runtime/policy/ties/ties.go", "ties.Hostname = Follows", "ties.Hostname = None", "IdentityFollowsVolume$"},
	{"rebalance: tasks with data move", "controllers/internal/placement/mobility.go",
		"case HasData(t):", "case HasData(t) && false:", "RebalanceLeavesAlone$"},
	{"rebalance: tasks move while a change is judged", "controllers/scheduler/balancer_rules.go", `if why := r.whyJudged(svc); why != "" {`, `if why := r.whyJudged(svc); why == "x" {`, "RebalanceWaitsForSet$"},

	// the agent
	{"agent: starts healthy tasks again", "controllers/agent/tasks/decide.go", "\td.setPhase(v1.TaskRunning)\n",
		"\td.setPhase(v1.TaskRunning)\n\td.want.Attempt += s.PID\n", seeds},
	{"agent: obeys an empty store", "controllers/registry/registry.go", "!ok || cluster.Spec.ID != c.id {", "ok && cluster.Spec.ID != c.id {", seeds},
	{"agent: the finalizer stays", "controllers/agent/tasks/tasks.go", "tx.Finalize(t, !d.gone)", "tx.Finalize(t, true)", seeds},
	{"agent: the finalizer goes too early", "controllers/agent/tasks/decide.go", "d.gone = s == nil", "d.gone = true", seeds},
	{"agent: ended tasks are started again", "controllers/agent/tasks/decide.go", "case d.status.Phase.Terminal():", "case d.status.Phase.Terminal() && s != nil:", ended},
	{"agent: the phase goes back", "controllers/agent/tasks/decide.go", "if phaseOrder[p] > phaseOrder[d.status.Phase] {", "if phaseOrder[p] >= 0 {", seeds},
	{"agent: a restart takes what the tag means now", "controllers/agent/tasks/decide.go", "cmp.Or(t.Spec.ImageDigest, d.status.ImageDigest)",
		"cmp.Or(t.Spec.ImageDigest)", seeds},
	{"agent: a task starts without its secret", "controllers/agent/tasks/preconditions.go", "if d.want.Attempt = attempt; lacksImage(d.status.Reason)", "if lacksImage(d.status.Reason)", seeds},
	{"agent: a task starts beside its init container", "controllers/agent/tasks/containers.go", "if begins && !done {", "if !begins && !done {", containers},
	{"agent: a sidecar is not waited for", "controllers/agent/tasks/containers.go", "case begins:\n\t\t\tothers.wait(s, c, \"sidecar\")", "case !begins:", containers},
	{"agent: stops a task that nobody released", "controllers/agent/tasks/draining.go", "left > 0 {", "left > maxDraining {", order},
	{"agent: tells of services before it has them", "controllers/agent/network/serviceproxy.go", "if err == nil {\n\t\tc.Applied(turn)", "if err == nil {\n\t\tc.Applied(turn + 1000)", order},
	{"agent: a task that does not pass its check is called ready", "controllers/agent/tasks/decide.go", "st.Ready = s.Reason == \"\"", "st.Ready = true", seeds},
	{"agent: does not hear of new images", "controllers/agent/images/images.go", " && slices.Equal(imagesOf(old), imagesOf(new))", "", seeds},
	{"agent: an exited process is called ready", "controllers/agent/tasks/decide.go", "= s.Failures, false", "= s.Failures, st.Ready", seeds},

	// the lifecycle of a container
	{"lifecycle: acts before it knows what is wanted", lifecycle + "lifecycle.go",
		"case !w.Known || c.goal == remove:", "case c.goal == remove:", everyAction},
	{"lifecycle: a failed cleanup is not repeated", lifecycle + "lifecycle.go",
		"case d.Err == nil:", "case d.Err == nil || action.Verb == Release:", everyAction},
	{"lifecycle: a failed start leaves nothing", lifecycle + "lifecycle.go",
		"c.leftovers = action.Verb == Start", "c.leftovers = action.Verb == Start && d.Err == nil", everyAction},
	{"lifecycle: an ended job keeps its address", lifecycle + "lifecycle.go",
		"c.setGoal(retire, retirementPlan)", "c.setGoal(retire, cleanupPlan)", everyAction},
	{"lifecycle: a removal does not stop the process", lifecycle + "lifecycle.go",
		"\t\tc.beginStop(Dismissed)\n", "", everyAction},
	{"lifecycle: a removal keeps the lease", lifecycle + "resources.go",
		"if shortest <= r.lifetime &&", "if r.kind != Lease && shortest <= r.lifetime &&", everyAction},
	{"lifecycle: a stop gives up the devices first", lifecycle + "stop.go",
		"releases(untilStop, untilStop)", "releases(untilStop, untilExit)", everyAction},
	{"lifecycle: the cause of a stop is not stored", lifecycle + "stop.go",
		"\tc.urgent = append(c.urgent, Action{Verb: Store})\n", "", everyAction},
	{"lifecycle: the grace period never ends", lifecycle + "stop.go",
		"\t\tc.step.Timer = s.deadline\n", "\t\ts.deadline = now.Add(time.Hour)\n", everyAction},
	{"lifecycle: a result is not stored", lifecycle + "exit.go",
		"c.wantsResult() && o.Result != host.Rejected", "o.Result == host.Failed", everyAction},
	{"lifecycle: an exit is reported with its shares", lifecycle + "exit.go",
		"releases(untilStop, untilExit)", "releases(untilStop, untilStop)", everyAction},
	{"lifecycle: an interrupted start counts as running", lifecycle + "adopt.go",
		"case f.Process == Created, f.Process", "case f.Process", everyAction},
	{"lifecycle: a lost process runs again in the same attempt", lifecycle + "adopt.go",
		"f.Process == Absent && f.Starting:", "f.Process == Absent && c.Attempt > 0:", everyAction},
	{"lifecycle: an adopted container leaves nothing", lifecycle + "adopt.go",
		"= running, true,", "= running, false,", everyAction},
	{"lifecycle: a failed preparation is final", lifecycle + "start.go",
		"c.Attempt == 0 && f.Phase == host.Failed", "c.Attempt < 0", everyAction},

	// floating addresses
	{"floating: a drained node keeps the address", "controllers/agent/network/floating.go", `case n.Spec.Drain != "":`, `case n.Spec.Drain == "never":`, "FloatingAddressMoves$"},
	{"floating: a standby ignores the holder", "runtime/host/network/floating/election/election.go", "case p.Kind == Reply && s.misses > 0:",
		"case p.Kind == Reply && s.misses < 0:", "FloatingAddressMoves$"},

	// certificates
	{"certificates: a refusal is not waited for", "controllers/addons/ingress/certificates/order.go", "return f.RetryAt.After(r.now)",
		"return f.RetryAt.After(r.now.Add(maxBackoff))", "RefusedHostBacksOffAlone$"},
	{"certificates: a request ends a rate limit", "controllers/addons/ingress/certificates/renewer.go", "st.Failure.Reason != rateLimited {",
		`st.Failure.Reason != "never" {`, "RateLimitIsRespected$"},

	// copies of images
	{"image copies: every manager gets what one node has", "controllers/agent/images/copies.go", "SecondNode(nodes, image) == c.Node {", `SecondNode(nodes, image) != "" {`, second},
	{"image copies: a lost node still has its images", "controllers/agent/images/copies.go", "if n.Status.State != v1.NodeReady {", `if n.Status.State == "" {`, second},
	{"image copies: a removed image stays recorded", "runtime/node/images/imagecopies/records.go", "if _, err = s.Commit(ctx, store.Op{Verb: store.Delete, Key: i.Key(), Guard: store.Any}); err == nil {", "if err == nil {", copies},
	{"image copies: what no node could send is not tried again", "runtime/node/images/imagecopies/imagecopies.go", "\t\tclear(failed)\n", "", "ImageCopyIsTriedAgain$"},

	// upgrades of Warren
	{"upgrade: nodes restart together", "controllers/addons/upgrades/nodes.go",
		"return v1.HasUpgradeTurn(n) && !isAway(n)", "return false", "LatecomersTakeTurns$"},
	{"upgrade: a failure takes no other node back", "controllers/addons/upgrades/nodes.go",
		"case r.isStopped():\n\t\treturn true", "case r.isStopped():\n\t\treturn false", "BadReleases$"},
	{"upgrade: it begins before all nodes have the program", "controllers/addons/upgrades/orders.go",
		"needsAll := r.status.Phase != v1.UpgradeConfirmed", "needsAll := false", "BadReleases$"},
	{"upgrade: health does not matter", "controllers/addons/upgrades/holds.go",
		"if !found {", "if !found || true {", "UpgradeWaitsForHealth$"},
	{"upgrade: the tasks of an absent node hold it up", "runtime/policy/health/restart.go",
		" && !v.isAway(a.Cause) }", " }", "AbsentNodeFollowsUpgrade$"},
	{"upgrade: a node goes Down during its turn", "controllers/nodes/absence.go",
		"case v1.HasUpgradeTurn(n) && now", "case false && now", "BadReleases$"},

	// what only a customer sees
	{"witness: a gap without an error is no outage, however long", "runtime/policy/health/service.go",
		"lasts := !a.Since.IsZero() && !v.within(a.Since, gapTime)", "lasts := false", "Witness$"},
	{"witness: a node that returns ends an outage", "runtime/policy/health/task.go",
		"return started.Before(returned) && v.within(returned, reportTime)",
		"return started.Before(returned) && v.within(returned, 0)", "WitnessOfReturningNodes$"},
	{"witness: a task is available while its node boots", "controllers/reconciler/observe_tasks.go",
		" && !o.overdue(t)\n}", "\n}", "WitnessOfReturningNodes$"},

	// shortages
	{"shortage: a flood may fill the disk", "runtime/host/machine/shortage/plan.go",
		"if f.takesLastRoom(offender) {", "if f.takesLastRoom(offender) && f.free == 0 {", "EvictionAgainstNone$"},
	{"shortage: an offender starts again at once", "controllers/agent/tasks/decide.go",
		"wait := max(delay(t, s, failures), s.Hold)", "wait := delay(t, s, failures)", "BadNeighbourIsStopped$"},
	{"shortage: the node keeps it to itself", "controllers/agent/node/node.go",
		"s.Shortages = c.Shortages()", "_ = c.Shortages", "WitnessOfShortages$"},
	{"shortage: a till that has not written is no victim", "runtime/host/machine/shortage/plan.go",
		"return u.Last == nil ||", "return u.Last == nil && u.used > 0 ||", "EvictionAgainstNone$"},
	{"shortage: a read-only neighbour is a victim", "runtime/host/machine/shortage/absent.go",
		"return !t.ReadOnlyRootFilesystem || t.WritesStorage()", "return true", "EvictionAgainstNone$"},
	{"shortage: what just fits is stopped", "runtime/host/machine/shortage/plan.go",
		"return !f.isHalfGone &&", "return !f.isRunningOut &&", "EvictionAgainstNone$"},
	{"shortage: a leak gets nearly all of the page cache", "runtime/host/machine/shortage/plan.go",
		"return !f.isHalfGone &&", "return !f.isNearlyGone &&", "EvictionAgainstNone$"},
	{"shortage: a higher priority waits for a lower one", "controllers/scheduler/victims.go",
		"case v.claim.Priority < c.priority && (v.surplus || !c.needs[service]):", "case v.claim.Priority < c.priority && v.surplus:", seeds},

	// one at a time
	{"one at a time: StopFirst overlaps", "apis/v1/stopcause.go", "case how.Order == StopFirst:", "case how.Order == StopFirst && false:", "Crossings$/stop_first"},
	{"one at a time: controllers overlap", "apis/v1/stopcause.go", "case t.Spec.APISocket && next.APISocket:", "case t.Spec.APISocket && false:", "Crossings$/API_socket"},
	{"one at a time: a poller overlaps in a drain", "controllers/scheduler/permit.go", "follows := on == old.Spec.Node && on == n.name &&",
		"follows := on == old.Spec.Node &&", "Crossings$/compose_poller"},
	{"one at a time: nodeLoss is ignored", "controllers/scheduler/permit.go", "case r.outlastsNode(svc, old):", "case r.outlastsNode(svc, old) && false:",
		"SuccessorWaitsForKeptTask$"},
	{"one at a time: an unreported task is forgotten", "controllers/scheduler/round.go", "if svc != nil && runsAlone(svc, t) &&",
		"if svc != nil && false &&", "Crossings$/stop_first"},

	// what a rollback knows
	{"undo: a stopped writer is forgotten", "controllers/internal/rollback/data.go",
		"HasWritten(svc, t) && !hasLostWriter(r) {", "HasWritten(svc, t) && false {", "StoppedWriterKeepsItsSetting$"},
	{"status: a restart is taken for a commit", "controllers/addons/gitops/sets/origins.go",
		"title = latest", "title = r.revisionOfOutdated(svc, t)", "RestartThatWaitsForLockKeepsRevision$"},

	// what runs can start again
	{"requirements: nothing is ever missing", "runtime/policy/health/requirements_check.go",
		"if !slices.Contains(c.missing, r) {", "if slices.Contains(c.missing, r) {", "RemovedPermissionFailsNoCommit$"},
	{"cleanup: a controller goes with its objects", "runtime/manifest/cleanup.go",
		"if len(o.Meta().Finalizers) == 0 {", "if len(o.Meta().Finalizers) >= 0 {", "CommitRemovesObjectsBeforeTheirController$"},

	// the way in and the way back
	{"work: a result wakes nobody", "runtime/control/work.go", "e.schedule(j.item.controller, j.item.name)", "_ = j.item", "RefusedHostBacksOffAlone$"},
	{"sets: the next revision ends a probation", "controllers/addons/gitops/sets/rollback.go", "i >= 0 { // an earlier revision is to blame", "i < -1 {", outlasts},
	{"undo: a dependant stays", "runtime/manifest/undo/plan.go", "first(p.needs[key], p.goesBack)", "none, false", "DependantGoesBackAndStaysBack$"},
	{"undo: a version that owns data goes back", "controllers/internal/rollback/policy.go", "case c.Data == Owned:", "case c.Data > Owned:",
		"OwnRollbackPassesNoVersionWithData$"},
	{"undo: a replaced version has written nothing", "controllers/internal/rollback/data.go", "case hasServed && i > 0:", "case hasServed && i < 0:",
		"RollbackPassesNoUnrecordedVersion$"},
	{"departure: a reboot waits for no backup", "controllers/agent/node/reboot_backups.go",
		"return !b.AreAttempted(", "return false && !b.AreAttempted(", "BackupPrecedesReboot$"},
	{"departure: an upgrade waits for no backup", "controllers/addons/upgrades/holds.go",
		"r.status.Version), !areMade", "r.status.Version), !areMade && false", "BackupPrecedesUpgrade$"},
	{"undo: a ready task has not served", "controllers/agent/checkpoints/gate.go", "case isReady && isServer:",
		"case isReady && isServer && t.Spec.Readiness != nil:", "RollbackKeepsWritesWithoutACheck$"},
	{"undo: a task serves only once its node has seen it", "runtime/policy/checkpoint/admit.go", "if s.ServesAtOnce {",
		"if false {", "UndoKeepsWritesThatTheNodeHasNotSeen$"},
	{"standby: a volume without tasks leaves its host path", "controllers/scheduler/internal/volumes/group.go",
		"if own == nil {", "if true {", "Crossings$/host_path"},
	{"undo: a shared value goes back", "runtime/manifest/undo/values.go", "return p.stays(reader) && p.differs[reader]", "return false && p.differs[reader]",
		"SharedValueStaysWithDatabase$"},
	{"undo: a trial opens a route", "runtime/manifest/undo/plan.go", "p.protectRoutes()", "_ = p", "UnconfirmedCommitOpensNoRoute$"},
	{"sets: a source changes what is overridden", "runtime/addons/gitops/sets/override.go", "return slices.Contains(all.keys, key) }", "return false }",
		"OverrideOutlastsItsSource$"},
	{"gate: the locks of guests do not count", "runtime/policy/gate.go", "guest.Spec.NetworkTask == t.Metadata.Name && mayWork(guest)",
		`guest.Spec.NetworkTask == "-" && mayWork(guest)`, "OwnerWaitsForTheLocksOfItsGuests$"},
	{"gate: a reboot waits for no job", "runtime/policy/gate.go", "return MustFinish(t) && (hasProcess || isAboutToStart)",
		"return !MustFinish(t) && hasProcess && isAboutToStart", "RebootWaitsForAJob$"},
	{"gate: another mode is a scale-down", "controllers/reconciler/gate.go", "s.number > 0 && o.svc.Spec.Mode != v1.Global",
		"s.number > 0", "UpdateLockDefersAnotherMode$"},
	{"one at a time: a deleted service starts its successor", "controllers/scheduler/round.go", "case hasLostService(r.tx, t):",
		"case hasLostService(r.tx, t) && false:", "SuccessorOfADeletedServiceDoesNotStart$"},
	{"sets: a version by hand has written nothing", "runtime/addons/gitops/sets/undocheck.go", "all.LastOf(svc).Image == later.Spec.Image", "all.LastOf(svc).Image == later.Kind",
		"VersionByHandKeepsItsData$"},
	{"sets: a release begins during a sale", "controllers/addons/gitops/sets/switch.go", "return r.takeLocks(ready.replaces)", "return r.takeLocks(nil)",
		"ReleaseWaitsForLockAsAWhole$"},
	{"sets: the next commit is blamed", "controllers/addons/gitops/sets/apply.go", "recordOrigins(st, v, c)", "_ = v", "NextCommitIsNotBlamed$"},
	{"sets: a pause counts against healthTimeout", "controllers/addons/gitops/sets/verdict.go", "case a.Reason == health.ReasonWaiting:",
		"case a.Reason == health.ReasonWaiting && a.Health != health.Paused:", waysIn},
	{"projects: the stacks of a team are one", "runtime/policy/projects/stacks.go", "x.derived.stacks().Of(o)", "x.Of(o)", "StacksOfATeam$"},
	{"sets: there is no probation", "controllers/addons/gitops/sets/health.go", "left := max(v.monitor-r.tx.Now().Sub(c.runningSince), v.watch)", "left := time.Duration(0)", waysIn},
	{"update: going back takes the steps", "controllers/reconciler/update_rollout.go", "r.Step = len(u.how.Steps)", "r.Step = 0", waysIn},
	{"update: a rollback has the present Configs", "controllers/reconciler/observe.go", "referencesOf(tx, effective, earlier)", "referencesOf(tx, effective, nil)", waysIn},
}
