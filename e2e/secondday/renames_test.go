//go:build e2e

package secondday

import (
	"fmt"
	"io"
	"slices"
	"strings"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

const renamedSuffix = "x"

// canRenameService excludes the volumes of an image, whose names follow that of their service.
func canRenameService(a *app) bool { return !a.way.kubernetes && a.storage != imageVolume }

// renameService renames a service that is slow to stop, and renames it back. It keeps its rows and its node.
func renameService(d *day, a *app) {
	a.slowToStop = true
	change(d, a)
	d.settle(a)
	for _, renamed := range []bool{true, false} {
		a.renamed.Store(renamed)
		a.slowToStop = renamed
		if a.storage == hostPath {
			r := d.manager.Try("apply", "-f", d.write(a.file(), a.composeFile(d.path("srv"))))
			if r.OK() || !strings.Contains(r.Stderr, "add --prune") {
				d.T.Fatalf("a rename without --prune = %v, want a refusal\n%s", r.Err, r.Stderr)
			}
		}
		d.deliver(a)
		d.settle(a)
		d.awaitNewRow(a)
	}
}

func canRenameVolume(a *app) bool {
	return a.way == &byFile || a.way == &byKiosk || a.way == &byGit
}

// renameVolume offers a manifest with a renamed volume. It is refused.
func renameVolume(d *day, a *app) {
	a.volumeSuffix = renamedSuffix
	text := a.manifest()
	a.volumeSuffix = ""
	ask := []string{"get", "sets,nodes", "-o", "json"} // a kiosk reports in its node
	switch a.way {
	case &byKiosk:
		d.write("kiosk/app.yaml", text)
	case &byGit:
		d.push(a, text)
	default:
		ask = []string{"diff", "-f", d.write("renamed.yaml", text), "--set", a.name}
	}
	d.Await("the data is said to be left behind", func() bool {
		r := d.manager.Try(ask...) // a difference has an exit code
		return strings.Contains(r.Text(), "leaves the data in volume "+a.name+" behind")
	})
}

// renameGitSource renames the source of an app, and renames it back.
func renameGitSource(d *day, a *app) {
	rename := func(from, to string) {
		d.ctl("delete", "gitsource/"+from, "--wait")
		d.ctl("apply", "-f", d.write("source.yaml", d.gitSource(to, a.source, "10m")))
		d.awaitOwner(a, v1.GitSetPrefix+to)
	}
	d.withoutRestarts(a, func() {
		rename(a.source, a.source+renamedSuffix)
		rename(a.source+renamedSuffix, a.source)
	})
}

// renameBundle renames the Bundle of an app, and renames it back.
func renameBundle(d *day, a *app) {
	d.withoutRestarts(a, func() {
		for _, suffix := range []string{renamedSuffix, ""} {
			d.ctl("delete", "bundle/"+a.bundle(), "--wait")
			a.bundleSuffix = suffix
			d.applySigners(a)
			d.deliver(a)
			d.awaitOwner(a, v1.BundleSetPrefix+a.bundle())
		}
	})
}

// awaitOwner waits until a set has taken an app over.
func (d *day) awaitOwner(a *app, set string) {
	d.Await(a.ref()+" belongs to "+set, func() bool {
		return harness.Find[v1.Service](d.site.manager, "services", a.service()).Metadata.Labels[v1.SetLabel] == set
	})
	d.awaitHealthySet(a)
}

// annex has an object of each of the other kinds that a set may contain. NAME is the name of them all.
const annex = `---
{apiVersion: warren.io/v1, kind: Config, metadata: {name: NAME}, spec: {data: {key: value}}}
---
{apiVersion: warren.io/v1, kind: Secret, metadata: {name: NAME}, spec: {data: {key: dmFsdWU=}}}
---
apiVersion: warren.io/v1
kind: Job
metadata: {name: NAME}
spec: {image: IMAGE, args: [-exit, "0"], mounts: [{secret: NAME}, {config: NAME, path: /config}]}
---
apiVersion: warren.io/v1
kind: CronJob
metadata: {name: NAME}
spec: {schedule: "@every 5s", jobTemplate: {image: IMAGE, args: [-exit, "0"]}}
---
{apiVersion: warren.io/v1, kind: FloatingAddress, metadata: {name: NAME}, spec: {address: ADDRESS}}
---
apiVersion: warren.io/v1
kind: Notification
metadata: {name: NAME}
spec: {site: shop, url: "http://` + officeAddress + `/", topics: [Node]}
---
`

// renameOthers renames all that is around an app in one change. The new objects take over the address and the route.
func renameOthers(d *day, a *app) {
	address := d.door.address.Next()
	door := &target{fmt.Sprintf("http://%s/rows", address), "annex.shop.test"}
	for range 2 {
		name := fmt.Sprint("annex-", d.next())
		text := strings.NewReplacer("NAME", name, "IMAGE", `"`+helloImage+`"`, "ADDRESS", address.String()).Replace(annex)
		text += d.ctl("create", "ingress", name, "--rule", door.host+"/*="+a.service()+":8080", "--dry-run=client", "-o", "yaml")
		d.ctl("apply", "-f", d.write("annex.yaml", text), "--set", "annex", "--prune", "--force")
		d.ctl("wait", "job/"+name, "--for", "condition=Complete")
		d.ctl("wait", "floatingaddress/"+name, "ingress/"+name, "--for", "condition=Ready")
		d.Await(door.host+" acknowledges a row", func() bool { return a.rows.writeTo(d.T.Context(), door) == nil })
		d.Await("the CronJob runs", func() bool {
			return !harness.Find[v1.CronJob](d.site.manager, "cronjobs", name).Status.LastSuccessfulTime.IsZero()
		})
	}
	d.ctl("delete", "--set", "annex", "--wait")
}

// renameSet renames the set of an app, and renames it back. The new name is refused until the old set is deleted.
func renameSet(d *day, a *app) {
	file := d.write(a.file(), a.manifest()+others(a.name, 0))
	rename := func(from, to string) {
		apply := []string{"apply", "-f", file, "--set", to, "--prune"}
		if _, all, code := d.try(apply...); code == 0 || !strings.Contains(all, "belongs to another set") {
			d.T.Fatalf("exit code %d, want a refusal while the set %s exists\n%s", code, from, all)
		}
		d.awaitNewRow(a)
		d.deleteFile(a) // delete --set would leave the volume in the old set
		a.forgetDeleted()
		d.ctl(apply...)
		d.awaitOwner(a, to)
		d.settle(a)
		d.awaitNewRow(a)
	}
	rename(a.name, a.name+renamedSuffix)
	rename(a.name+renamedSuffix, a.name)
}

// renameProject renames a Compose project that writes a host path, and renames it back. Each name is refused until the
// service with the other one is deleted.
func renameProject(d *day, a *app) {
	renamed := &app{name: a.name + renamedSuffix, way: a.way, storage: a.storage, port: a.port,
		version: a.version, replicas: a.replicas, rows: a.rows, slots: a.slots}
	rename := func(from, to *app) {
		file := d.write(to.file(), to.composeFile(d.path("srv")))
		if _, all, code := d.try("apply", "-f", file, "--prune"); code == 0 || !strings.Contains(all, "delete "+from.ref()) {
			d.T.Fatalf("exit code %d, want a refusal while %s exists\n%s", code, from.ref(), all)
		}
		d.ctl("delete", from.ref())
		d.deliver(to)
		d.settle(to)
	}
	rename(a, renamed)
	rename(renamed, a)
	d.deleteFile(renamed)
}

// renameKubernetes renames a Service alone, whose workload keeps its name and its task, and then with its Deployment.
func renameKubernetes(d *day, a *app) {
	check := d.rememberProcesses(a)
	for _, a.kubeSuffix = range []string{renamedSuffix, ""} {
		d.deliver(a)
		d.settle(a)
		d.awaitNewRow(a)
		check()
		alias := "db" + renamedSuffix + "." + a.name
		aliases := harness.Find[v1.Service](d.site.manager, "services", a.service()).Spec.Aliases
		if want := a.kubeSuffix != ""; slices.Contains(aliases, alias) != want {
			d.T.Fatalf("aliases = %q; want %s among them: %t", aliases, alias, want)
		}
	}
	renameService(d, a)
}

// renameSettings gives an app a Secret and a Config, renames them while it runs, and takes them away again.
func renameSettings(d *day, a *app) {
	for _, name := range []string{"settings", "settings" + renamedSuffix, ""} {
		old := a.settings
		a.settings = name
		d.deliver(a)
		d.settle(a)
		d.Await(fmt.Sprintf("%s has the settings %q", a.service(), name), func() bool {
			env := d.environment(a)
			return len(env) > 0 && env["SECRET"] == name && env["CONFIG"] == name
		})
		d.Await("the old Secret and Config are gone", func() bool {
			return harness.Find[v1.Secret](d.site.manager, "secrets", old) == nil && harness.Find[v1.Config](d.site.manager, "configs", old) == nil
		})
		d.awaitNewRow(a)
	}
}

// environment returns the variables of the process behind an app's published port, or nil if none answers.
func (d *day) environment(a *app) map[string]string {
	r, err := a.rows.http.Get(fmt.Sprintf("http://%s:%d/env", d.manager.Address.Addr(), a.port))
	if err != nil {
		return nil
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return nil
	}
	env := map[string]string{}
	for line := range strings.Lines(string(body)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		env[name] = value
	}
	return env
}

// renameUser has an operator log in under a new name. The old login ends, and what it has started keeps running.
func renameUser(d *day, a *app) {
	as := func(user string, args ...string) []string {
		return append(args, "--config", d.path(user+".yaml"), "--context", "shop")
	}
	name := fmt.Sprint("anna-", d.next())
	users := []string{name, name + renamedSuffix}
	for _, user := range users {
		token := strings.TrimSpace(d.ctl("token", "create", "--role", "operator", "--user", user))
		d.ctl(as(user, "login", d.manager.APIAddress(), "--token", token)...)
	}
	for _, user := range users {
		old := d.tasks(a)
		d.ctl(as(user, "restart", a.ref())...)
		d.ctl("user", "rm", user)
		d.awaitReplaced(a, old)
		d.settle(a)
		if _, all, code := d.try(as(user, "get", a.ref())...); code == 0 {
			d.T.Fatalf("exit code 0, but %s was removed:\n%s", user, all)
		}
	}
}
