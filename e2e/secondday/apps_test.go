//go:build e2e

package secondday

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/addons/gitops/git/gittest"
)

// storage is where an app keeps its rows.
type storage int

const (
	oneVolume    storage = iota
	slotVolumes          // one for each replica
	sharedVolume         // which a second service mounts, too
	imageVolume          // only the image declares it
	hostPath
	seededVolume // a directory beside the Compose file fills it
)

// app is a service that keeps rows, with the way in which its manifest reaches the cluster.
type app struct {
	name    string
	way     *way
	storage storage
	retain  v1.VolumeRetain
	port    int

	// What its manifest says.
	version    int
	replicas   int
	broken     bool   // its program exits at once
	shortLived bool   // it exits after two seconds
	hangs      bool   // it stops answering after three seconds, and is slow to stop
	needsBank  bool   // it exits without the service bank
	schema     int    // of its rows; it cannot read a newer one
	absent     bool   // only the other objects of its set are left
	schedule   string // the directory for scheduled backups
	standby    string // that field of its volume
	source     string // the GitSource that has it

	renamed      atomic.Bool // its service has another name; the witness reads this
	volumeSuffix string      // renames its volume
	bundleSuffix string      // renames its Bundle
	kubeSuffix   string      // renames its Kubernetes Service, but not the Deployment
	settings     string      // the name of a Secret and a Config that it uses, if any
	slowToStop   bool

	rows  *client       // nil until it is installed
	slots map[int]*slot // that have had a task
}

// slot is what the model knows about the data of a replica, apart from its rows.
type slot struct {
	number    int
	volume    string // empty with a host path
	node      string // empty if the cluster may choose
	snapshots []saved
	backups   []saved
}

// saved is a snapshot or a backup.
type saved struct {
	name string
	contents
}

func newApps() []*app {
	all := []*app{
		{name: "file", way: &byFile},
		{name: "slots", way: &byFile, storage: slotVolumes},
		{name: "compose", way: &byCompose, storage: sharedVolume},
		{name: "image", way: &byCompose, storage: imageVolume},
		{name: "host", way: &byCompose, storage: hostPath},
		{name: "kiosk", way: &byKiosk, retain: v1.RetainDelete},
		{name: "git", way: &byGit, retain: v1.RetainDelete, source: "north"},
		{name: "bundle", way: &byBundle},
		{name: "kube", way: &byKubernetes},
		{name: "shop", way: &byGitCompose, storage: seededVolume},
	}
	for i, a := range all {
		a.port, a.version, a.replicas, a.slots = 8091+i, 1, 1, map[int]*slot{}
		if a.storage == slotVolumes {
			a.replicas = 2
		}
		if a.retain == "" {
			a.retain = v1.RetainKeep
		}
	}
	return all
}

func (a *app) service() string {
	if a.way.converted() {
		return a.name + "-db" + a.serviceSuffix()
	}
	return a.name + a.serviceSuffix()
}

func (a *app) serviceSuffix() string {
	if a.renamed.Load() {
		return renamedSuffix
	}
	return ""
}

func (a *app) ref() string { return "service/" + a.service() }

// file is the name of the manifest on the desk, for the ways that are not unattended.
func (a *app) file() string {
	switch {
	case a.way.compose:
		return a.name + "/compose.yaml"
	case a.way.kubernetes:
		return a.name
	}
	return a.name + ".yaml"
}

func (a *app) args() string {
	if a.broken {
		return `[-exit, "1"]`
	}
	args := fmt.Sprintf("-rows, /data/rows, -schema=%d", a.schema)
	switch {
	case a.shortLived:
		args += ", -fail-after, 2s"
	case a.hangs:
		args += ", -hang-after, 3s, -stop-slow, 1s"
	case a.slowToStop:
		args += ", -stop-slow, 2s"
	case a.needsBank:
		args += ", -needs, 'bank:8080'"
	}
	return "[" + args + "]"
}

// manifest returns the volume and the service. Like most manifests, it names no node.
func (a *app) manifest() string {
	if a.absent {
		return ""
	}
	backup := ""
	if a.schedule != "" {
		backup = fmt.Sprintf(", backup: {every: 1s, keep: 1, directory: %q, passphrase: {secret: vault, key: passphrase}}", a.schedule)
	}
	standby := ""
	if a.standby != "" {
		standby = ", standby: " + a.standby
	}
	interval, monitor := "", ""
	if a.hangs || a.shortLived { // a writer is given up to update.monitor to recover
		interval, monitor = ", interval: 300ms", ", monitor: 8s"
	}
	return fmt.Sprintf(`---
apiVersion: warren.io/v1
kind: Volume
metadata: {name: %[1]s}
spec: {retain: %[2]s, perSlot: %[3]t%[4]s}
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: %[12]s, labels: {edited: never}}
spec:
  image: %[5]s
  args: %[6]s
  env: {VERSION: "%[7]d"}
  replicas: %[8]d
  workingDir: /data
  mounts: [{path: /data, volume: %[1]s}]
  ports: [{port: 8080, publish: Cluster, hostPort: %[9]d}]
  readiness: {tcp: {port: 8080}%[10]s}
  restart: {delay: 100ms, maxDelay: 200ms, window: 1s}
  update: {minHealthyTime: 100ms%[11]s}
`, a.name+a.volumeSuffix, a.retain, a.storage == slotVolumes, backup+standby, helloImage, a.args(), a.version, a.replicas, a.port,
		interval, monitor, a.service()) + a.settingsManifest()
}

// settingsManifest returns the end of the service's spec, and a Secret and a Config whose values are their name.
func (a *app) settingsManifest() string {
	if a.settings == "" {
		return ""
	}
	return fmt.Sprintf(`  envFrom: [{secret: %[1]s}, {config: %[1]s}]
---
{apiVersion: warren.io/v1, kind: Secret, metadata: {name: %[1]s}, spec: {stringData: {SECRET: %[1]s}}}
---
{apiVersion: warren.io/v1, kind: Config, metadata: {name: %[1]s}, spec: {data: {CONFIG: %[1]s}}}
`, a.settings)
}

// composeFile returns a file as people write it for Docker, without deploy.
func (a *app) composeFile(hostDir string) string {
	text := fmt.Sprintf("name: %s\nservices:\n  other: {image: %q, scale: 0}\n", a.name, helloImage)
	if a.absent {
		return text
	}
	text += fmt.Sprintf(`  db%s:
    command: %s
    environment: {VERSION: "%d"}
    working_dir: /data
    ports: ["%d:8080"]
    restart: always
`, a.serviceSuffix(), a.args(), a.version, a.port)
	switch a.storage {
	case imageVolume:
		return text + fmt.Sprintf("    image: %s\n", volumeImage)
	case seededVolume:
		return text + "    image: ${IMAGE}\n    volumes: [./data:/data]\n    secrets: [password]\nsecrets: {password: {file: password}}\n"
	case hostPath:
		return text + fmt.Sprintf("    image: %s\n    volumes: [%q]\n", helloImage, hostDir+":/data")
	}
	volume := ""
	if a.standby != "" {
		volume = "{x-warren: {standby: " + a.standby + "}}"
	}
	return text + fmt.Sprintf(`    image: %[1]s
    volumes: ["data:/data"]
  backup: {image: %[1]q, restart: always, volumes: ["data:/source"]}
volumes: {data: %[2]s}
`, helloImage, volume)
}

func config(name string, value int) string {
	return fmt.Sprintf("---\napiVersion: warren.io/v1\nkind: Config\nmetadata: {name: %s}\nspec: {data: {value: \"%d\"}}\n", name, value)
}

// others returns the rest of a set: enough that the app is not more than half of it, and a mark that shows which delivery has arrived.
func others(set string, mark int) string { return config(set+"-mark", mark) + config(set+"-rest", 0) }

// way is how manifests reach the cluster.
type way struct {
	compose    bool
	kubernetes bool
	unattended bool                 // it prunes without anybody looking, and may revert changes by hand
	prepare    func(d *day, a *app) // once, before the first delivery
	// deliver returns when the cluster has the app's manifest.
	deliver func(d *day, a *app)
}

// converted reports whether the manifest is of another program. These apps have no check, and wait for the defaults of updates.
func (w *way) converted() bool { return w.compose || w.kubernetes }

var (
	byFile    = way{deliver: applyFile}
	byCompose = way{compose: true, deliver: applyCompose}
	byKiosk   = way{unattended: true, deliver: copyToKiosk}
	byGit     = way{unattended: true, prepare: followGit, deliver: pushToGit}
	byBundle  = way{unattended: true, prepare: allowBundles, deliver: applyBundle}
)

func (d *day) deliver(a *app) {
	d.note("%s: version %d, replicas %d, broken %t, absent %t", a.name, a.version, a.replicas, a.broken, a.absent)
	a.way.deliver(d, a)
}

func applyFile(d *day, a *app) {
	file := d.write(a.file(), a.manifest()+others(a.name, 0))
	d.ctl("apply", "-f", file, "--set", a.name, "--prune", "--force") // its Ingress is made by hand
}

func applyCompose(d *day, a *app) {
	harness.Must(d.T, os.MkdirAll(d.path("srv"), 0o755))
	d.ctl("apply", "-f", d.write(a.file(), a.composeFile(d.path("srv"))), "--prune", "--force")
}

func copyToKiosk(d *day, a *app) {
	if a.absent {
		harness.Must(d.T, os.Remove(d.path("kiosk/app.yaml")))
	} else {
		d.write("kiosk/app.yaml", a.manifest())
	}
	mark := d.next()
	d.write("kiosk/mark.yaml", others("kiosk", mark))
	d.awaitMark("kiosk", mark)
}

func (d *day) awaitMark(set string, mark int) {
	d.Await(fmt.Sprintf("delivery %d of %s is applied", mark, set), func() bool {
		c := harness.Find[v1.Config](d.site.manager, "configs", set+"-mark")
		return c != nil && c.Spec.Data["value"] == strconv.Itoa(mark)
	})
}

// gitSources follow the directories of the same names.
var gitSources = []string{"north", "south"}

func (d *day) serveGit() {
	if d.repo != nil {
		return
	}
	d.repo = gittest.Serve(d.T, nil)
	harness.Must(d.T, os.Rename(d.repo.Work, d.path("repo"))) // where the manager may read it
	d.repo.Work = d.path("repo")
}

func followGit(d *day, _ *app) {
	d.serveGit()
	d.repo.Commit(map[string]string{"north/mark.yaml": others("north", 0), "south/mark.yaml": others("south", 0)})
	d.applyGitSources("10m")
}

func (d *day) applyGitSources(healthTimeout string) {
	var text strings.Builder
	for _, name := range gitSources {
		text.WriteString(d.gitSource(name, name, healthTimeout))
	}
	d.ctl("apply", "-f", d.write("sources.yaml", text.String()))
}

func (d *day) gitSource(name, dir, healthTimeout string) string {
	return fmt.Sprintf(`---
apiVersion: warren.io/v1
kind: GitSource
metadata: {name: %s}
spec: {url: 'file://%s/.git', path: %s, interval: 5s, prune: true, healthTimeout: %s}
`, name, d.repo.Work, dir, healthTimeout)
}

func pushToGit(d *day, a *app) { d.awaitMark(a.source, d.push(a, a.manifest())) }

// push is commit, after which the app's source is asked to fetch.
func (d *day) push(a *app, text string) (mark int) {
	mark = d.commit(a, text)
	d.ctl("gitops", "sync", a.source)
	return mark
}

// commit commits a text as the app's file, and returns the mark of the commit.
func (d *day) commit(a *app, text string) (mark int) {
	for _, source := range gitSources {
		harness.Must(d.T, os.RemoveAll(d.path("repo/"+source+"/app.yaml")))
	}
	mark = d.next()
	files := map[string]string{a.source + "/mark.yaml": others(a.source, mark)}
	if text != "" {
		files[a.source+"/app.yaml"] = text
	}
	d.note("git commit %.12s", d.repo.Commit(files))
	return mark
}

func allowBundles(d *day, a *app) {
	harness.Local(d.T, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "anna", "-f", d.path("key")).Must()
	d.applySigners(a)
}

func (a *app) bundle() string { return a.name + a.bundleSuffix }

func (d *day) applySigners(a *app) {
	key, err := os.ReadFile(d.path("key.pub"))
	harness.Must(d.T, err)
	text := fmt.Sprintf("apiVersion: warren.io/v1\nkind: Bundle\nmetadata: {name: %s}\nspec: {verify: [%q]}\n",
		a.bundle(), strings.TrimSpace(string(key)))
	d.ctl("apply", "-f", d.write("signers.yaml", text))
}

func applyBundle(d *day, a *app) {
	mark := d.next()
	file, bundle := d.write("bundle/app.yaml", a.manifest()+others(a.name, mark)), d.path(fmt.Sprintf("%d.bundle", mark))
	d.ctl("bundle", "create", "-f", file, "--name", a.bundle(), "--number", strconv.Itoa(mark),
		"--key", d.path("key"), "--prune", "--allow-missing", "-o", bundle)
	d.ctl("bundle", "apply", bundle)
	d.awaitMark(a.name, mark)
}
