//go:build e2e

package secondday

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"warren.io/warren/e2e/harness"
)

// sealed adds the passphrase to a command.
func (d *day) sealed(args ...string) []string {
	return append(args, "--passphrase-file", d.path("passphrase"))
}

func (d *day) snapshots(s *slot) []string {
	return strings.Fields(strings.ReplaceAll(d.ctl("volume", "snapshots", s.volume, "-o", "name"), s.volume+"@", ""))
}

func (d *day) snapshot(a *app, s *slot) {
	name := fmt.Sprint("snapshot-", d.next())
	s.snapshots = append(s.snapshots, saved{name, a.rows.copied(s.number, func() { d.ctl("volume", "snapshot", s.volume, name) })})
	if all := d.snapshots(s); !slices.Contains(all, name) {
		d.T.Fatalf("exit code 0, but the snapshots are %q", all)
	}
}

func restoreSnapshot(d *day, a *app) {
	s, pick := d.anySlot(a), d.rand.Int()
	if len(s.snapshots) == 0 {
		d.snapshot(a, s)
		d.awaitNewRow(a)
	}
	from := s.snapshots[pick%len(s.snapshots)]
	d.replaceData(a, s, from.contents, "volume", "restore", s.volume, from.name)
}

// replaceData runs a command that replaces live data. That data must become a snapshot, which a later step may restore.
func (d *day) replaceData(a *app, s *slot, with contents, args ...string) {
	before := d.snapshots(s)
	old := a.rows.copied(s.number, func() { a.rows.replaced(s.number, with, func() { d.ctl(args...) }) })
	added := slices.DeleteFunc(d.snapshots(s), func(name string) bool {
		return slices.Contains(before, name) || strings.HasPrefix(name, "backup-") // a scheduled one may still run
	})
	if len(added) != 1 {
		d.T.Fatalf("the previous data should be in one new snapshot; new are %q", added)
	}
	s.snapshots = append(s.snapshots, saved{added[0], old})
}

// backup backs up a volume to the desk or to the manager.
func (d *day) backup(a *app, s *slot) {
	file := d.path(fmt.Sprintf("%s-%d.volume", s.volume, d.next()))
	args := []string{"volume", "backup", s.volume, "-o", file}
	switch d.rand.IntN(3) {
	case 0:
		args = append(args, "--stop-tasks")
	case 1:
		if s.node != "m" {
			args, file = []string{"volume", "backup", s.volume, "--to-node", "m"}, ""
		}
	}
	var out string
	c := a.rows.copied(s.number, func() { out = d.ctl(d.sealed(args...)...) })
	if file == "" {
		file = d.location(out, "m")
	}
	s.backups = append(s.backups, saved{file, c})
}

// location returns the NODE:FILE that a backup has printed.
func (d *day) location(out, node string) string {
	words := strings.Fields(out)
	i := slices.IndexFunc(words, func(w string) bool { return strings.HasPrefix(w, node+":/") })
	if i < 0 {
		d.T.Fatalf("no file on %s in %q", node, out)
	}
	return strings.TrimRight(words[i], ",:;")
}

// anyBackup returns a backup that lacks some rows, from any earlier step.
func (d *day) anyBackup(a *app, s *slot) saved {
	pick := d.rand.Int()
	if len(s.backups) == 0 {
		d.backup(a, s)
		d.settle(a)
		d.awaitNewRow(a)
	}
	return s.backups[pick%len(s.backups)]
}

// scheduledBackup lets a schedule run in a directory that has a backup made by hand, and restores what it wrote.
func scheduledBackup(d *day, a *app) {
	s, dir := d.anySlot(a), d.newDir("scheduled")
	byHand := d.location(d.ctl(d.sealed("volume", "backup", s.volume, "--to-directory", dir)...), s.node)
	file := dir + ".volume"
	c := a.rows.copied(s.number, func() {
		a.schedule = dir
		d.deliver(a)
		first := ""
		d.Await("the schedule has replaced a backup", func() bool {
			last := d.volume(s.volume).Status.Backup.File
			if first == "" && strings.HasPrefix(last, dir) {
				first = last
			}
			return first != "" && last != first && os.Link(last, file) == nil
		})
		a.schedule = ""
		d.deliver(a)
	})
	if _, err := os.Stat(strings.TrimPrefix(byHand, s.node+":")); err != nil {
		d.T.Errorf("the backup made by hand: %v", err)
	}
	s.backups = append(s.backups, saved{file, c})
	d.awaitNewRow(a)
	d.replaceData(a, s, c, d.sealed("volume", "restore", s.volume, "--from", file)...)
}

func restore(d *day, a *app) {
	s := d.anySlot(a)
	from := d.anyBackup(a, s)
	d.replaceData(a, s, from.contents, d.sealed("volume", "restore", s.volume, "--from", from.name)...)
}

// restoreMissing restores a volume that has no data, on a node of the cluster's choice.
func (d *day) restoreMissing(a *app, s *slot, from saved) {
	a.rows.replaced(s.number, from.contents, func() { d.ctl(d.sealed("volume", "restore", s.volume, "--from", from.name)...) })
	s.node, s.snapshots = "", nil
}

// restoreDeleted restores a volume before its manifest is applied again. The backup counts, not the data that was kept.
func restoreDeleted(d *day, a *app) {
	s := d.anySlot(a)
	from := d.anyBackup(a, s)
	d.remove(a)
	d.restoreMissing(a, s, from)
	d.bringBack(a)
	// With the old data still there, the next deletion would leave two candidates, and the tasks would rightly wait.
	d.settle(a)
	if ids := d.kept(s.volume); len(ids) > 0 {
		d.ctl(append([]string{"volume", "rm", "--kept"}, ids...)...)
	}
}

func loseDirectory(d *day, a *app) {
	s := d.anySlot(a)
	from := d.anyBackup(a, s)
	dir := filepath.Dir(d.volume(s.volume).Status.Path)
	if !strings.HasPrefix(dir, d.node(s.node).DataDir+"/") {
		d.T.Fatalf("volume %s is in %s", s.volume, dir)
	}
	d.note("the directory of %s is lost, and its task crashes", s.volume)
	harness.Must(d.T, os.RemoveAll(dir))
	for _, t := range d.tasks(a) {
		if t.Spec.Slot == s.number && t.Status.PID > 1 {
			harness.Must(d.T, syscall.Kill(t.Status.PID, syscall.SIGKILL))
		}
	}
	d.awaitWhy(a, a.remedy())
	d.restoreMissing(a, s, from)
}

// loseNode loses the worker with its disk, restores its volumes from last night's backups, and lets a new machine join under its name.
func loseNode(d *day, a *app) {
	first := d.anySlot(a)
	if first.node != "w" {
		d.moveTo(a, first, "w")
	}
	d.awaitStandbys(a)
	dir := d.newDir("backups")
	restore := func() {
		left, err := os.ReadDir(dir)
		harness.Must(d.T, err)
		if len(left) > 0 {
			d.ctl(d.sealed("volume", "restore", "--from", dir)...)
		}
	}
	var tied []*app // to the worker by a host path
	for _, b := range d.installed() {
		for _, number := range slices.Sorted(maps.Keys(b.slots)) {
			switch s := b.slots[number]; {
			case s.node != "w":
			case b.storage == hostPath:
				d.remove(b)
				tied = append(tied, b)
				s.node = "" // neither the service nor the node is left to remember it
			case !slices.Contains(d.slotsWithVolume(b), s): // scaled away and then deleted: its kept data goes with the disk
				b.rows.replaced(number, contents{}, func() {})
				s.node = ""
			default:
				file, others := filepath.Join(dir, s.volume), restore
				c := b.rows.copied(number, func() { d.ctl(d.sealed("volume", "backup", s.volume, "-o", file)...) })
				restore = func() { b.rows.replaced(number, c, others) }
				if b.standby != "" {
					restore = func() {
						b.rows.replaced(number, c, func() { d.restoreByName(s, file) })
						others()
					}
				}
				s.node, s.snapshots = "m", nil
			}
		}
	}
	d.awaitNewRow(a)
	d.powerOff(d.worker)
	harness.Must(d.T, d.disk.Discard())
	d.awaitWorkerDown()
	if _, all, code := d.try(d.sealed("volume", "restore", first.volume, "--from", filepath.Join(dir, first.volume), "--node", "m")...); code == 0 {
		d.T.Fatalf("a volume was restored while its node may still write it:\n%s", all)
	}
	d.ctl("node", "rm", "w", "--yes-lose-volumes")
	d.awaitWhy(a, a.remedy())
	restore()
	for _, b := range tied {
		d.bringBack(b)
	}
	d.join()
	if strings.Contains(d.worker.Log(), "a copy of its disk") {
		d.T.Error("the new w logs that its disk was copied")
	}
}

func move(d *day, a *app) {
	s := d.anySlot(a)
	d.moveTo(a, s, d.otherNode(s.node))
}

func (d *day) moveTo(a *app, s *slot, node string) {
	d.ctl("volume", "move", s.volume, "--to", node, "--timeout", "80s")
	if at := d.volume(s.volume).Status.Node; at != node {
		d.T.Fatalf("exit code 0, but volume %s is on %s", s.volume, at)
	}
	s.node, s.snapshots = node, nil
	d.settle(a)
}

func exportImport(d *day, a *app) {
	s, file := d.anySlot(a), d.path(fmt.Sprintf("export-%d.tar", d.next()))
	c := a.rows.copied(s.number, func() { d.ctl("volume", "export", s.volume, "-o", file) })
	d.settle(a)
	d.awaitNewRow(a)
	if d.rand.IntN(2) == 0 {
		dir := d.newDir("unpacked")
		harness.Local(d.T, "tar", "-xf", file, "-C", dir).Must()
		file = dir
	}
	d.replaceData(a, s, c, "volume", "import", s.volume, file)
}

func reset(d *day, a *app) {
	s := d.anySlot(a)
	d.replaceData(a, s, contents{}, "volume", "reset", s.volume)
}

// kept returns the IDs of the kept data of a volume.
func (d *day) kept(volume string) (ids []string) {
	var all []struct{ ID, Volume string }
	harness.Must(d.T, json.Unmarshal([]byte(d.ctl("volume", "kept", "-o", "json")), &all))
	for _, k := range all {
		if k.Volume == volume {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// removeKept deletes an app and then the data of one of its volumes, which starts empty.
func removeKept(d *day, a *app) {
	s := d.anySlot(a)
	d.remove(a)
	ids := d.kept(s.volume)
	if len(ids) == 0 {
		d.T.Fatalf("volume kept does not list the data of %s", s.volume)
	}
	a.rows.replaced(s.number, contents{}, func() {
		d.ctl(append([]string{"volume", "rm", "--kept"}, ids...)...)
	})
	if left := d.kept(s.volume); len(left) > 0 {
		d.T.Fatalf("exit code 0, but %q are still kept", left)
	}
	s.node = ""
	d.bringBack(a)
}

// restoreFromTarget backs up a volume twice to a BackupTarget on the other node, and restores the newer backup.
func restoreFromTarget(d *day, a *app) {
	s := d.anySlot(a)
	file := d.addTarget(s, d.otherNode(s.node), d.newDir("target"))
	var newest contents
	for range 2 {
		newest = a.rows.copied(s.number, func() { d.ctl("backup", "run", "offsite", "--timeout", "80s") })
		d.awaitNewRow(a)
	}
	d.replaceData(a, s, newest, "volume", "restore", s.volume, "--from", "backuptarget/offsite")
	d.ctl("delete", "-f", file, "--wait")
}

// addTarget applies the BackupTarget offsite for a volume, and returns its manifest.
func (d *day) addTarget(s *slot, node, dir string) string {
	var onHost []string
	for _, a := range d.installed() {
		if a.storage == hostPath {
			onHost = append(onHost, a.service())
		}
	}
	file := d.write("target.yaml", fmt.Sprintf(`apiVersion: warren.io/v1
kind: BackupTarget
metadata: {name: offsite}
spec: {url: "node://%s%s", volumes: [%s], passphrase: {secret: vault, key: passphrase}}
`, node, dir, s.volume))
	d.ctl("apply", "-f", file)

	// The last release does not know this field.
	defer func(client release) { d.client = client }(d.client)
	d.client = current
	exclusion := fmt.Sprintf("spec: {excludeHostData: [%s]}", strings.Join(onHost, ", "))
	d.ctl("patch", "backuptarget/offsite", "-p", exclusion)
	return file
}
