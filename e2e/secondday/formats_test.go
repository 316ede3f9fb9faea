//go:build e2e

package secondday

import (
	"fmt"
	"os"
	"slices"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
	"warren.io/warren/runtime/manifest/sops/sopstest"
)

var (
	byKubernetes = way{kubernetes: true, deliver: applyKubernetes}
	byGitCompose = way{compose: true, unattended: true, prepare: followProject, deliver: pushProject}
)

// kubernetesFiles returns the app as people write it for Kubernetes, in a namespace and in several files.
func (a *app) kubernetesFiles() map[string]string {
	object := func(version, kind, name, spec string) string {
		return fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\nspec:\n%s",
			version, kind, name, a.name, spec)
	}
	name := "db" + a.serviceSuffix()
	return map[string]string{
		"claim.yaml": object("v1", "PersistentVolumeClaim", "db", "  accessModes: [ReadWriteOnce]\n"),
		"service.yaml": object("v1", "Service", name+a.kubeSuffix,
			fmt.Sprintf("  type: LoadBalancer\n  selector: {app: db}\n  ports: [{port: %d, targetPort: 8080}]\n", a.port)),
		"deployment.yaml": object("apps/v1", "Deployment", name, fmt.Sprintf(`  selector: {matchLabels: {app: db}}
  strategy: {type: Recreate}
  template:
    metadata: {labels: {app: db}}
    spec:
      volumes: [{name: data, persistentVolumeClaim: {claimName: db}}]
      containers:
        - name: db
          image: %s
          args: %s
          env: [{name: VERSION, value: "%d"}]
          workingDir: /data
          volumeMounts: [{name: data, mountPath: /data}]
`, helloImage, a.args(), a.version)),
	}
}

func applyKubernetes(d *day, a *app) {
	harness.Must(d.T, os.RemoveAll(d.path(a.file())))
	harness.Must(d.T, os.Mkdir(d.path(a.file()), 0o755))
	if !a.absent {
		for name, text := range a.kubernetesFiles() {
			d.write(a.file()+"/"+name, text)
		}
	}
	rest := d.write(a.name+"-rest.yaml", others(a.name, 0))
	d.ctl("apply", "-f", d.path(a.file()), "-f", rest, "--set", a.name, "--prune", "--force")
}

// followProject follows a site whose base is a Compose project, with an encrypted password and a directory that fills its volume.
func followProject(d *day, a *app) {
	d.serveGit()
	key := sopstest.NewKey(d.T)
	d.ctl("create", "secret", "site-key", "--from-file", d.write("site.agekey", key.Private))
	d.repo.Commit(map[string]string{
		"base/data/README":             "The rows are here.\n",
		"base/password":                key.Encrypt(d.T, "password", "correct horse\n"),
		a.name + "/site.env":           "IMAGE=" + helloImage + "\n",
		a.name + "/kustomization.yaml": "resources: [../base, mark.yaml]\nvalues: [site.env]\n",
	})
	commitProject(d, a)
	d.ctl("apply", "-f", d.write("project.yaml", fmt.Sprintf("apiVersion: warren.io/v1\nkind: GitSource\nmetadata: {name: %[1]s}\n"+
		"spec: {url: 'file://%[2]s/.git', path: %[1]s, interval: 5s, prune: true, decryption: {secret: site-key}}\n", a.name, d.repo.Work)))
}

func commitProject(d *day, a *app) (mark int) {
	mark = d.next()
	d.note("git commit %.12s", d.repo.Commit(map[string]string{"base/compose.yaml": a.composeFile(""), a.name + "/mark.yaml": others(a.name, mark)}))
	return mark
}

func pushProject(d *day, a *app) {
	mark := commitProject(d, a)
	d.ctl("gitops", "sync", a.name)
	d.awaitMark(a.name, mark)
}

// syncAndWait pushes a change. When sync --wait returns, it must run.
func syncAndWait(d *day, a *app) {
	a.version = d.next() + 1
	source := a.source
	if a.way == &byGitCompose {
		source = a.name
		commitProject(d, a)
	} else {
		d.commit(a, a.manifest())
	}
	d.ctl("gitops", "sync", source, "--wait")
	d.checkUpdated(a)
}

// deleteSet deletes an app without its files, and brings it back with its data.
func deleteSet(d *day, a *app) {
	d.ctl("delete", "--set", a.name, "--wait")
	if slices.ContainsFunc(d.tasks(a), func(t v1.Task) bool { return t.Metadata.Deleted.IsZero() }) {
		d.T.Fatal("exit code 0, but tasks are still there")
	}
	d.bringBack(a)
}
