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
	name string
	fits func(a *app) bool // nil: all do
	run  func(d *day, a *app)
}

var steps = []step{
	{"change", nil, change},
	{"bad-change", nil, badChange},
	{"undo", nil, undo},
	{"scale", func(a *app) bool { return byHand(a) || a.storage == slotVolumes }, scale},
	{"restart", byHand, restart},
	{"label", byHand, label},
	{"edit", func(a *app) bool { return a.way == &byFile }, edit},
	{"update-by-hand", func(a *app) bool { return a.way == &byFile }, updateByHand},
	{"job", func(a *app) bool { return a.way == &byFile && a.storage == oneVolume }, runJob},
	{"delete", byHand, func(d *day, a *app) { d.remove(a); d.bringBack(a) }},
	{"delete-set", byHand, deleteSet},
	{"prune", nil, func(d *day, a *app) { d.prune(a); d.bringBack(a) }},
	{"git-mv", inGit, moveBetweenSources},
	{"crashes-later", func(a *app) bool { return !a.way.converted() }, crashesLater},
	{"hangs-later", isCheckedSingle, hangsLater},
	{"outage-in-probation", isCheckedSingle, outageInProbation},
	{"sync-wait", func(a *app) bool { return inGit(a) || a.way == &byGitCompose }, syncAndWait},
	{"git-rollback", inGit, badCommit},
	{"rename", canRenameService, renameService},
	{"rename-host-writer", func(a *app) bool { return a.storage == hostPath }, renameService},
	{"rename-volume", canRenameVolume, renameVolume},
	{"rename-git-source", inGit, renameGitSource},
	{"rename-bundle", func(a *app) bool { return a.way == &byBundle }, renameBundle},
	{"rename-others", isCheckedSingle, renameOthers},

	{"snapshot", hasVolume, func(d *day, a *app) { d.snapshot(a, d.anySlot(a)) }},
	{"restore-snapshot", hasVolume, restoreSnapshot},
	{"backup", hasVolume, func(d *day, a *app) { d.backup(a, d.anySlot(a)) }},
	{"scheduled-backup", func(a *app) bool { return a.storage == oneVolume && !a.way.converted() }, scheduledBackup},
	{"restore", hasVolume, restore},
	{"restore-deleted", hasVolume, restoreDeleted},
	{"lose-directory", hasVolume, loseDirectory},
	{"lose-node", hasVolume, loseNode},
	{"move", hasVolume, move},
	{"export-import", hasVolume, exportImport},
	{"reset", hasVolume, reset},
	{"remove-kept", hasVolume, removeKept},

	{"crash", nil, crash},
	{"kill-warren", nil, killWarren},
	{"reboot", nil, reboot},
	{"drain", nil, drain},
	{"node-away", nil, nodeAway},
	{"apply-while-away", hasVolume, applyWhileAway},
	{"manager-unplugged", nil, managerUnplugged},
	{"planned-stop", nil, plannedStop},
	{"sick-disk", isCheckedSingle, sickDisk},
}

// longSteps are those for which the short days have no time.
var longSteps = slices.Concat([]step{
	{"read-only-disk", isCheckedSingle, readOnlyDisk},
	{"boot-without-disk", hasVolume, bootWithoutDisk},
	{"flapping-link", hasVolume, flappingLink},
	{"change-ranges", nil, changeRanges},
	{"rename-set", func(a *app) bool { return a.way == &byFile }, renameSet},
	{"rename-project", func(a *app) bool { return a.storage == hostPath }, renameProject},
	{"rename-kubernetes", func(a *app) bool { return a.way.kubernetes }, renameKubernetes},
	{"rename-settings", isCheckedSingle, renameSettings},
	{"rename-user", byHand, renameUser},
	{"restore-from-target", hasVolume, restoreFromTarget},
}, standbySteps, withStandby("restore", "reset", "rename", "delete", "prune", "move", "lose-node", "lose-directory"))

func byHand(a *app) bool    { return !a.way.unattended }
func inGit(a *app) bool     { return a.source != "" }
func hasVolume(a *app) bool { return a.storage != hostPath }

func (d *day) anySlot(a *app) *slot { return a.slots[1+d.rand.IntN(a.replicas)] }

// update runs a command that updates an app. Converted tasks have to run for ten seconds before --wait returns, so it is left out.
func (d *day) update(a *app, args ...string) {
	d.T.Helper()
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
	d.update(a, "apply", "-f", file, "--set", a.name)
}

// badChange delivers a version that cannot start, and then the one before it.
func badChange(d *day, a *app) {
	d.awaitHealthySet(a)
	good := a.version
	a.version, a.broken = d.next()+1, true
	d.deliver(a)
	d.Await("the new version fails", func() bool {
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
		d.T.Fatal("exit code 0, but a task was not replaced")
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
		d.T.Fatalf("exit code 0, but the service has %+v", s.Metadata)
	}
}

func edit(d *day, a *app) {
	value := fmt.Sprint("step-", d.number)
	d.manager.Env = []string{"VISUAL=" + d.write("editor", "#!/bin/sh\nsed -i 's/edited: .*/edited: "+value+"/' \"$1\"\n")}
	s := d.keepingSpec(a, func() { d.ctl("edit", a.ref()) })
	d.manager.Env = nil
	if s.Metadata.Labels["edited"] != value {
		d.T.Fatalf("exit code 0, but the service has the labels %v", s.Metadata.Labels)
	}
}

// keepingSpec returns the app's service after f, which must not change its spec.
func (d *day) keepingSpec(a *app, f func()) *v1.Service {
	d.T.Helper()
	before := harness.Find[v1.Service](d.site.manager, "services", a.service())
	f()
	after := harness.Find[v1.Service](d.site.manager, "services", a.service())
	if after.Metadata.Generation != before.Metadata.Generation {
		d.T.Fatalf("the spec has changed from\n%+v\nto\n%+v", before.Spec, after.Spec)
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
	d.ctl("delete", "-f", d.path(a.file()), "--wait")
	if harness.Find[v1.Service](d.site.manager, "services", a.service()) != nil {
		d.T.Fatal("exit code 0, but the service is still there")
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
	d.Await(from+" has applied the commit", func() bool {
		return harness.Find[v1.GitSource](d.site.manager, "gitsources", from).Status.Applied == head
	})
}

// badCommit replaces the app by a service that cannot start, and waits for the GitSource to roll that back.
func badCommit(d *day, a *app) {
	status := func() v1.GitSourceStatus {
		return harness.Find[v1.GitSource](d.site.manager, "gitsources", a.source).Status
	}
	head := d.repo.Git(d.repo.Work, "rev-parse", "HEAD")
	d.Await("the last commit has proved healthy", func() bool { s := status(); return s.Applied == head && s.Healthy == s.Revision })
	d.applyGitSources("3s")
	d.push(a, "apiVersion: warren.io/v1\nkind: Service\nmetadata: {name: successor}\n"+
		"spec: {image: '"+helloImage+"', placement: {constraints: [node.labels.none exists]}}\n")
	bad := d.repo.Git(d.repo.Work, "rev-parse", "HEAD")
	d.Await("the commit is rolled back", func() bool {
		s := status()
		return s.Applied == head && len(s.Failed) > 0 && strings.Contains(s.Failed[0].Revision, bad)
	})
	d.applyGitSources("10m")
	a.forgetDeleted()
}

func crash(d *day, a *app) {
	t := d.tasks(a)[0]
	if t.Status.PID <= 1 {
		d.T.Fatalf("%s has no process", t.Metadata.Name)
	}
	d.note("%s crashes", t.Metadata.Name)
	harness.Must(d.T, syscall.Kill(t.Status.PID, syscall.SIGKILL))
	d.Await("the crash is noticed", func() bool {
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
		d.manager.AwaitCtl("image", "list", "--node", n.Name)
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
		d.T.Fatalf("exit code %d, and tasks run on the node: %t\n%s", code, running, all)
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
	harness.Must(d.T, d.worker.Cut())
	d.awaitWorkerDown()
	d.checkWhy(a)
	a.version = d.next() + 1
	d.deliver(a)
	if s.node == "w" {
		d.awaitWhy(a)
	}
	d.note("w is back")
	harness.Must(d.T, d.worker.Heal())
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
