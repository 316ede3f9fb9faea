//go:build e2e

package secondday

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// step is something that an operator does, or that happens to the site. It changes the model along with the cluster, checks what only it
// can know, and leaves the app so that it runs again by itself.
type step struct {
	name  string
	since release                           // the first whose warrenctl can take it
	fits  func(a *app, client release) bool // nil: all do
	run   func(d *day, a *app)
}

var steps = []step{
	{"change", v02, nil, change},
	{"bad-change", v02, nil, badChange},
	{"undo", v02, nil, undo},
	{"scale", v01, func(a *app, c release) bool { return byHand(a, c) || a.storage == slotVolumes }, scale},
	{"restart", v01, byHand, restart},
	{"label", v01, byHand, label},
	{"edit", v01, func(a *app, _ release) bool { return a.way == &byFile }, edit},
	{"update-by-hand", current, func(a *app, _ release) bool { return a.way == &byFile }, updateByHand},
	{"job", current, func(a *app, _ release) bool { return a.way == &byFile && a.storage == oneVolume }, runJob},
	{"delete", v02, byHand, func(d *day, a *app) { d.remove(a); d.bringBack(a) }},
	{"delete-set", current, byHand, deleteSet},
	{"prune", v02, nil, func(d *day, a *app) { d.prune(a); d.bringBack(a) }},
	{"git-mv", v02, inGit, moveBetweenSources},
	{"crashes-later", current, func(a *app, _ release) bool { return !a.way.converted() }, crashesLater},
	{"hangs-later", current, isCheckedSingle, hangsLater},
	{"outage-in-probation", current, isCheckedSingle, outageInProbation},
	{"sync-wait", current, func(a *app, c release) bool { return inGit(a, c) || a.way == &byGitCompose }, syncAndWait},
	{"git-rollback", v02, inGit, badCommit},
	{"rename", current, canRenameService, renameService},
	{"rename-host-writer", current, func(a *app, _ release) bool { return a.storage == hostPath }, renameService},
	{"rename-volume", current, canRenameVolume, renameVolume},
	{"rename-git-source", current, inGit, renameGitSource},
	{"rename-bundle", current, func(a *app, _ release) bool { return a.way == &byBundle }, renameBundle},
	{"rename-others", current, isCheckedSingle, renameOthers},

	{"snapshot", v02, hasVolume, func(d *day, a *app) { d.snapshot(a, d.anySlot(a)) }},
	{"restore-snapshot", v02, hasVolume, restoreSnapshot},
	{"backup", v02, hasVolume, func(d *day, a *app) { d.backup(a, d.anySlot(a)) }},
	{"scheduled-backup", v02, func(a *app, _ release) bool { return a.storage == oneVolume && !a.way.converted() }, scheduledBackup},
	{"restore", v02, hasVolume, restore},
	{"restore-deleted", v02, restoresAhead, restoreDeleted},
	{"lose-directory", v02, needsNewRestore, loseDirectory},
	{"lose-node", v02, needsNewRestore, loseNode},
	{"move", v02, func(a *app, c release) bool { return hasVolume(a, c) && (c == current || !reverts(a)) }, move}, // 0.2 writes the spec
	{"export-import", current, hasVolume, exportImport},
	{"reset", current, hasVolume, reset},
	{"remove-kept", current, hasVolume, removeKept},

	{"crash", v02, noClient, crash},
	{"kill-warren", v02, noClient, killWarren},
	{"reboot", v02, noClient, reboot},
	{"drain", v01, nil, drain},
	{"node-away", v02, noClient, nodeAway},
	{"apply-while-away", v02, hasVolume, applyWhileAway},
	{"manager-unplugged", current, nil, managerUnplugged},
	{"planned-stop", current, nil, plannedStop},
	{"sick-disk", current, isCheckedSingle, sickDisk},
}

// longSteps are those for which the short days have no time.
var longSteps = slices.Concat([]step{
	{"read-only-disk", current, isCheckedSingle, readOnlyDisk},
	{"boot-without-disk", current, hasVolume, bootWithoutDisk},
	{"flapping-link", current, hasVolume, flappingLink},
	{"change-ranges", current, nil, changeRanges},
	{"rename-set", current, func(a *app, _ release) bool { return a.way == &byFile }, renameSet},
	{"rename-project", current, func(a *app, _ release) bool { return a.storage == hostPath }, renameProject},
	{"rename-kubernetes", current, func(a *app, _ release) bool { return a.way.kubernetes }, renameKubernetes},
	{"rename-settings", current, isCheckedSingle, renameSettings},
	{"rename-user", current, byHand, renameUser},
	{"restore-from-target", current, hasVolume, restoreFromTarget},
}, standbySteps, withStandby("restore", "reset", "rename", "delete", "prune", "move", "lose-node", "lose-directory"))

func byHand(a *app, _ release) bool          { return !a.way.unattended }
func inGit(a *app, _ release) bool           { return a.source != "" }
func reverts(a *app) bool                    { return a.way == &byGit || a.way == &byGitCompose }
func hasVolume(a *app, _ release) bool       { return a.storage != hostPath }
func needsNewRestore(a *app, c release) bool { return hasVolume(a, c) && c == current }
func noClient(_ *app, c release) bool        { return c == current }

// restoresAhead reports whether a client can restore a volume before its manifest is applied. 0.2 does not know the volumes of slots then.
func restoresAhead(a *app, c release) bool {
	return hasVolume(a, c) && (c == current || a.storage != slotVolumes)
}

func (d *day) anySlot(a *app) *slot { return a.slots[1+d.rand.IntN(a.replicas)] }

// update runs a command that updates an app. Converted tasks have to run for ten seconds before --wait returns, so it is left out.
func (d *day) update(a *app, args ...string) {
	d.t.Helper()
	if a.way.converted() {
		d.ctl(args...)
		return
	}
	d.ctl(append(args, "--wait")...)
	d.checkUpdated(a)
}

func change(d *day, a *app) {
	a.version = d.next() + 1
	if a.way != &byFile {
		d.deliver(a)
		return
	}
	file := d.write(a.file(), a.manifest())
	d.with(max(d.client, a.oldestReader()), func() { d.update(a, "apply", "-f", file, "--set", a.name) })
}

// badChange delivers a version that cannot start, and then the one before it.
func badChange(d *day, a *app) {
	d.awaitHealthySet(a)
	good := a.version
	a.version, a.broken = d.next()+1, true
	d.deliver(a)
	d.await("the new version fails", func() bool {
		if a.way.converted() { // without a check only a source rolls back
			return a.way.unattended && d.isRolledBack(a) ||
				slices.ContainsFunc(d.tasks(a), func(t v1.Task) bool { return versionOf(t) == a.version && t.Status.Failures > 0 })
		}
		return d.isRolledBack(a)
	})
	d.checkWhy(a)
	if !a.way.converted() {
		d.awaitNewRow(a)
	}
	a.version, a.broken = good, false
	d.deliver(a)
}

// undo takes back a change that has worked.
func undo(d *day, a *app) {
	before := a.version
	change(d, a)
	d.settle(a)
	d.awaitNewRow(a)
	if a.version = before; a.way == &byFile {
		d.update(a, "rollout", "undo", a.ref())
	} else {
		d.deliver(a)
	}
}

// scale takes replicas away and brings them back. With a volume for each, another number of them may stay.
func scale(d *day, a *app) {
	counts := []int{0, 1}
	if a.storage == slotVolumes {
		counts = []int{d.rand.IntN(2), 2 + d.rand.IntN(2), 1 + d.rand.IntN(2)}
	}
	for _, a.replicas = range counts {
		d.ctl("scale", a.ref(), "--replicas", strconv.Itoa(a.replicas))
		d.settle(a)
		d.checkWhy(a)
	}
}

func restart(d *day, a *app) {
	old := d.tasks(a)
	d.update(a, "restart", a.ref())
	if !a.way.converted() && d.anyLeft(a, old) {
		d.t.Fatal("exit code 0, but a task was not replaced")
	}
	d.awaitReplaced(a, old)
}

func label(d *day, a *app) {
	value := fmt.Sprint("step-", d.number)
	s := d.keepingSpec(a, func() {
		d.ctl("label", a.ref(), value+"=yes")
		d.ctl("annotate", a.ref(), value+"=yes")
	})
	if s.Metadata.Labels[value] != "yes" || s.Metadata.Annotations[value] != "yes" {
		d.t.Fatalf("exit code 0, but the service has %+v", s.Metadata)
	}
}

func edit(d *day, a *app) {
	value := fmt.Sprint("step-", d.number)
	d.manager.Env = []string{"VISUAL=" + d.write("editor", "#!/bin/sh\nsed -i 's/edited: .*/edited: "+value+"/' \"$1\"\n")}
	s := d.keepingSpec(a, func() { d.ctl("edit", a.ref()) })
	d.manager.Env = nil
	if s.Metadata.Labels["edited"] != value {
		d.t.Fatalf("exit code 0, but the service has the labels %v", s.Metadata.Labels)
	}
}

// keepingSpec returns the app's service after f, which must not change its spec.
func (d *day) keepingSpec(a *app, f func()) *v1.Service {
	d.t.Helper()
	before := find[v1.Service](d.site, "services", a.service())
	f()
	after := find[v1.Service](d.site, "services", a.service())
	if after.Metadata.Generation != before.Metadata.Generation {
		d.t.Fatalf("the spec has changed from\n%+v\nto\n%+v", before.Spec, after.Spec)
	}
	return after
}

// remove deletes an app in the way that is usual for it. Its data stays.
func (d *day) remove(a *app) {
	if a.way.unattended {
		d.prune(a)
	} else {
		d.deleteFile(a)
	}
	if a.way.compose && a.slots[1].volume != "" {
		d.ctl("delete", "volume/"+a.slots[1].volume, "--wait")
	}
}

func (d *day) deleteFile(a *app) {
	client := max(d.client, a.oldestReader())
	if a.way.kubernetes {
		client = current
	}
	d.with(client, func() { d.ctl("delete", "-f", d.path(a.file()), "--wait") })
	if find[v1.Service](d.site, "services", a.service()) != nil {
		d.t.Fatal("exit code 0, but the service is still there")
	}
	d.awaitGone(a)
}

// prune delivers the app's set without it.
func (d *day) prune(a *app) {
	a.absent = true
	d.deliver(a)
	d.awaitGone(a)
}

// bringBack delivers an app that was deleted.
func (d *day) bringBack(a *app) {
	a.absent = false
	a.forgetDeleted()
	if a.storage == imageVolume { // 0.2 does not mark a service as Compose's, so one that it creates gets no volumes of its image
		d.with(current, func() { d.deliver(a) })
		return
	}
	d.deliver(a)
}

// forgetDeleted drops what need not outlast the deletion of an app.
func (a *app) forgetDeleted() {
	for _, s := range a.slots {
		s.snapshots = nil
	}
}

// moveBetweenSources moves the app's file to the directory of the other GitSource. Either may be the first to see the commit.
func moveBetweenSources(d *day, a *app) {
	from := a.source
	a.source = gitSources[1-slices.Index(gitSources, from)]
	a.forgetDeleted()
	mark := d.push(a, a.manifest())
	d.ctl("gitops", "sync", from)
	d.awaitMark(a.source, mark)
	head := d.repo.Git(d.repo.Work, "rev-parse", "HEAD")
	d.await(from+" has applied the commit", func() bool { return find[v1.GitSource](d.site, "gitsources", from).Status.Applied == head })
}

// badCommit replaces the app by a service that cannot start, and waits for the GitSource to roll that back.
func badCommit(d *day, a *app) {
	status := func() v1.GitSourceStatus { return find[v1.GitSource](d.site, "gitsources", a.source).Status }
	head := d.repo.Git(d.repo.Work, "rev-parse", "HEAD")
	d.await("the last commit has proved healthy", func() bool { s := status(); return s.Applied == head && s.Healthy == s.Revision })
	d.applyGitSources("3s")
	d.push(a, "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: successor}\n"+
		"spec: {image: '"+helloImage+"', placement: {constraints: [node.labels.none exists]}}\n")
	bad := d.repo.Git(d.repo.Work, "rev-parse", "HEAD")
	d.await("the commit is rolled back", func() bool {
		s := status()
		return s.Applied == head && len(s.Failed) > 0 && strings.Contains(s.Failed[0].Revision, bad)
	})
	d.applyGitSources("10m")
	a.forgetDeleted()
}

func crash(d *day, a *app) {
	t := d.tasks(a)[0]
	if t.Status.PID <= 1 {
		d.t.Fatalf("%s has no process", t.Metadata.Name)
	}
	d.note("%s crashes", t.Metadata.Name)
	d.must(syscall.Kill(t.Status.PID, syscall.SIGKILL))
	d.await("the crash is noticed", func() bool {
		return !slices.ContainsFunc(d.tasks(a), func(now v1.Task) bool { return now.Status.PID == t.Status.PID && now.Status.Ready })
	})
}

// killWarren kills warren on the app's node, in the middle of an update.
func killWarren(d *day, a *app) {
	n := d.node(d.anySlot(a).node)
	a.version = d.next() + 1
	d.deliver(a)
	d.note("warren is killed on %s", n.Name)
	n.KillWarren()
	d.start(n)
	d.awaitNodes()
}

func reboot(d *day, a *app) {
	n := d.node(d.anySlot(a).node)
	d.powerOff(n)
	d.start(n)
	d.awaitNodes()
}

// awaitNodes waits until both nodes answer. For some seconds after a restart, their state is still the one from before.
func (d *day) awaitNodes() {
	for _, n := range []*harness.Node{d.manager, d.worker} {
		d.await(n.Name+" is connected", func() bool {
			_, _, err := d.manager.Try("image", "list", "--node", n.Name)
			return err == nil
		})
	}
	d.manager.AwaitNodes(v1.NodeReady, "m", "w")
}

// drain drains the app's node. Without a standby tasks cannot leave their data, so only force empties the node.
func drain(d *day, a *app) {
	node := d.anySlot(a).node
	args := []string{"node", "drain", node, "--timeout", "2s"}
	if d.rand.IntN(2) == 0 {
		args = []string{"node", "drain", node, "--force"}
	}
	_, all, code := d.try(args...)
	running := slices.ContainsFunc(harness.Items[v1.Task](d.manager, "tasks"), func(t v1.Task) bool { return t.Spec.Node == node && t.Status.Ready })
	if code == 0 && running || code != 0 && (code != 4 || slices.Contains(args, "--force")) {
		d.t.Fatalf("exit code %d, and tasks run on the node: %t\n%s", code, running, all)
	}
	d.checkWhy(a)
	d.uncordon(node)
}

// awaitWorkerDown waits until the manager misses the worker.
func (d *day) awaitWorkerDown() { d.impatiently(func() { d.manager.AwaitNodes(v1.NodeDown, "w") }) }

// impatiently shortens the timeouts of nodes while f runs. A busy machine would exceed them in the long run.
func (d *day) impatiently(f func()) {
	usual := d.manager.Ctl("get", "cluster/"+v1.ClusterName, "-o", "yaml")
	usual = "apiVersion: warren.io/v1\nkind: Cluster\nmetadata: {name: " + v1.ClusterName + "}\n" + regexp.MustCompile(`(?m)^spec:\n(  .*\n)+`).FindString(usual)
	d.manager.Apply(strings.NewReplacer("heartbeat: 3s", "heartbeat: 1s", "After: 6s", "After: 3s", "After: 12s", "After: 4s").Replace(usual))
	f()
	d.manager.Apply(usual)
}

// nodeAway cuts off the worker, whose tasks go on, and changes the app meanwhile.
func nodeAway(d *day, a *app) {
	s := d.anySlot(a)
	if s.volume != "" && s.node != "w" {
		d.moveTo(a, s, "w")
	}
	d.note("w is cut off")
	d.must(d.worker.Cut())
	d.awaitWorkerDown()
	d.checkWhy(a)
	a.version = d.next() + 1
	d.deliver(a)
	if s.node == "w" {
		d.awaitWhy(a)
	}
	d.note("w is back")
	d.must(d.worker.Heal())
	d.awaitNodes()
}

// applyWhileAway brings a deleted app back while the node with its data is off. It must wait instead of starting empty on the other.
func applyWhileAway(d *day, a *app) {
	if s := d.anySlot(a); s.node != "w" {
		d.moveTo(a, s, "w")
	}
	d.remove(a)
	d.powerOff(d.worker)
	d.awaitWorkerDown()
	d.bringBack(a)
	d.awaitWhy(a, "node w")
	d.start(d.worker)
	d.awaitNodes()
}
