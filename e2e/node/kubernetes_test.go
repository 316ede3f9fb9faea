//go:build e2e

package node

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/e2e/harness"
)

// deployment returns a Deployment whose pods have the label app: NAME.
func deployment(namespace, name, pod string) string {
	return fmt.Sprintf("---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {name: %s, namespace: %s}\nspec:\n  template:\n"+
		"    metadata: {labels: {app: %[1]s}}\n    spec:\n      %[3]s\n", name, namespace, strings.ReplaceAll(pod, "\n", "\n      "))
}

// kubeObject returns an object of the core group of Kubernetes.
func kubeObject(namespace, kind, name, rest string) string {
	return fmt.Sprintf("---\napiVersion: v1\nkind: %s\nmetadata: {name: %s, namespace: %s}\n%s\n", kind, name, namespace, rest)
}

// ownerAndMode describes a file of a task, as in 0:2000 -rw-r-----.
func ownerAndMode(t v1.Task, name string) string {
	info, err := os.Stat(inTask(t, name))
	if err != nil {
		return "missing"
	}
	stat := info.Sys().(*syscall.Stat_t)
	return fmt.Sprintf("%d:%d %s", stat.Uid, stat.Gid, info.Mode())
}

func postRow(w *harness.Node, t v1.Task) {
	w.T.Helper()
	visit(w, t)
	answer, err := w.Browser().Post("http://"+t.Status.Address+":8080/rows", "text/plain", nil)
	if err != nil {
		w.T.Fatal(err)
	}
	_ = answer.Body.Close()
}

const podWithFields = `securityContext: {runAsUser: 1000, runAsGroup: 3000, fsGroup: 2000, supplementalGroups: [4000], runAsNonRoot: true}
serviceAccountName: web
initContainers:
- {name: first, image: "warren.io/hello:1", args: [-exit, "0"], volumeMounts: [{name: scratch, mountPath: /scratch}]}
containers:
- name: web
  image: warren.io/hello:1
  args: [-rows, /data/rows, "$(URL)", "$$(URL)", "$(C_LEVEL)"]
  securityContext: {runAsUser: 1001}
  envFrom: [{configMapRef: {name: settings}, prefix: C_}, {secretRef: {name: later, optional: true}}]
  env:
  - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
  - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: URL, value: "db://app:$(PASSWORD)@$(IP)"}
  - {name: MAYBE, valueFrom: {configMapKeyRef: {name: nothing, key: x, optional: true}}}
  readinessProbe: {httpGet: {port: 8080, path: /healthz, httpHeaders: [{name: Cookie, value: a=b}]}}
  volumeMounts:
  - {name: data, mountPath: /data}
  - {name: scratch, mountPath: /scratch}
  - {name: login, mountPath: /login}
  - {name: settings, mountPath: /settings}
  - {name: later, mountPath: /later}
- name: side
  image: warren.io/hello:1
  args: [-rows, /shared/rows]
  env: [{name: PORT, value: "9090"}]
  volumeMounts: [{name: scratch, mountPath: /shared}]
volumes:
- {name: data, persistentVolumeClaim: {claimName: data}}
- {name: scratch, emptyDir: {}}
- {name: login, secret: {secretName: login, defaultMode: 0400}}
- {name: settings, configMap: {name: settings, items: [{key: LEVEL, path: sub/level}, {key: LEVEL, path: run, mode: 0755}]}}
- {name: later, secret: {secretName: later, optional: true}}`

// TestKubernetesFields looks at the fields of a pod from its processes.
func TestKubernetesFields(t *testing.T) {
	t.Parallel()
	const password = "canary-$(IP)-7391"
	w := startNode(t)
	w.Apply(kubeObject("default", "Secret", "login", "stringData: {password: '"+password+"'}") +
		kubeObject("default", "ConfigMap", "settings", "data: {LEVEL: debug}") + kubeObject("default", "ServiceAccount", "web", "") +
		kubeObject("default", "PersistentVolumeClaim", "data", "spec: {accessModes: [ReadWriteOnce]}") +
		deployment("default", "web", podWithFields))
	task := w.AwaitTask("web", "runs", ready)
	h, url := visit(w, task), "db://app:"+password+"@"+task.Status.Address
	if want := []string{url, "$(URL)", "debug"}; !slices.Equal(h.Args[len(h.Args)-3:], want) {
		t.Errorf("its arguments are %q, want them to end with %q", h.Args, want)
	}
	for _, want := range []string{"URL=" + url, "C_LEVEL=debug", "NODE=" + task.Spec.Node, "POD=" + task.Metadata.Name} {
		if !slices.Contains(h.Env, want) || slices.Contains(h.Env, "MAYBE=") {
			t.Errorf("its variables are %q, want %s and no MAYBE", h.Env, want)
		}
	}
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", task.Status.PID))
	contains(t, "its status", string(status), "Uid:\t1001\t", "Gid:\t3000\t", "Groups:\t2000 3000 4000")
	for name, want := range map[string]string{
		"/login/password": "0:2000 -r--r-----", "/settings/sub/level": "0:2000 -rw-r--r--", "/settings/run": "0:2000 -rwxr-xr-x",
		"/settings/LEVEL": "missing", "/data": "0:2000 dgrwxrwxr-x", "/data/rows": "1001:2000", "/scratch/rows": "1000:2000",
		"/later": "1001:3000 d",
	} {
		w.Await(name+" is "+want, func() bool { return strings.HasPrefix(ownerAndMode(task, name), want) })
	}
	checkNotStored(w, password)
	checkEmptyDir(w, task)

	w.Ctl("create", "secret", "later", "--from-literal", "EXTRA=here")
	task = w.AwaitTask("web", "is replaced", func(x v1.Task) bool { return ready(x) && x.Metadata.Name != task.Metadata.Name })
	if text, _ := os.ReadFile(inTask(task, "/later/EXTRA")); string(text) != "here" || !slices.Contains(visit(w, task).Env, "EXTRA=here") {
		t.Errorf("the optional secret has not arrived: the file has %q", text)
	}
	if got := ownerAndMode(task, "/scratch/kept"); got != "missing" {
		t.Errorf("a new task has a file of the emptyDir of the old one: %s", got)
	}
	w.Ctl("delete", "service/web", "--wait")
	w.Await("the emptyDirs are gone", func() bool {
		left, err := os.ReadDir(filepath.Join(w.DataDir, "emptydirs"))
		return err == nil && len(left) == 0
	})
}

// checkNotStored fails the test if a text is in an object, in the specification of a container, or anywhere else on the node's disk.
func checkNotStored(w *harness.Node, secret string) {
	w.T.Helper()
	if strings.Contains(w.Ctl("get", "services,tasks,revisions", "-o", "yaml"), secret) {
		w.T.Error("an object has the secret")
	}
	for _, dir := range []string{filepath.Join(w.DataDir, "containerd"), filepath.Join(w.RunDir, "tasks")} {
		err := filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
			if err == nil && e.Type().IsRegular() {
				if data, _ := os.ReadFile(name); bytes.Contains(data, []byte(secret)) {
					w.T.Errorf("%s has the secret", name)
				}
			}
			return nil
		})
		if err != nil {
			w.T.Fatal(err)
		}
	}
}

// checkEmptyDir checks that /scratch of a task is on the disk of the node, and outlasts restarts of warren and of the container.
func checkEmptyDir(w *harness.Node, task v1.Task) {
	w.T.Helper()
	write(w.T, inTask(task, "/scratch/kept"), "x")
	if found, _ := filepath.Glob(filepath.Join(w.DataDir, "emptydirs", task.Metadata.Name, "*", "scratch", "*", "kept")); len(found) != 1 {
		w.T.Errorf("the file is not in the data directory: %q", found)
	}
	w.KillWarren()
	w.StartAlone()
	w.AwaitReady()
	w.Visit("http://" + task.Status.Address + ":8080/crash")
	again := w.AwaitTask("web", "is restarted", func(x v1.Task) bool { return ready(x) && x.Status.Restarts > 0 })
	if got := ownerAndMode(again, "/scratch/kept"); got == "missing" {
		w.T.Error("the emptyDir has not outlasted a restart")
	}
}

// TestKubernetesLimits checks what only the node can enforce: the user of an image, and the size of an emptyDir.
func TestKubernetesLimits(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	const hello = `containers: [{name: c, image: "warren.io/hello:1"`
	w.Apply(deployment("default", "root", "securityContext: {runAsNonRoot: true}\n"+hello+"}]") +
		deployment("default", "group", "securityContext: {runAsGroup: 3000}\n"+hello+"}]") +
		deployment("default", "small", "volumes: [{name: s, emptyDir: {sizeLimit: 1Mi}}]\n"+hello+", volumeMounts: [{name: s, mountPath: /s}]}]"))
	w.Await("root is rejected", func() bool {
		return slices.ContainsFunc(w.Tasks("root"), func(x v1.Task) bool {
			return x.Status.Phase == v1.TaskRejected && strings.Contains(x.Status.Message, "runAsNonRoot") && x.Status.StartedAt.IsZero()
		})
	})
	if h := visit(w, w.AwaitTask("group", "runs", ready)); h.UID != 0 || h.GID != 3000 {
		t.Errorf("it runs as %d:%d, want the user of the image and group 3000", h.UID, h.GID)
	}
	full := w.AwaitTask("small", "runs", ready)
	write(t, inTask(full, "/s/large"), strings.Repeat("x", 2<<20))
	next := w.AwaitTask("small", "is replaced", func(x v1.Task) bool { return ready(x) && x.Metadata.Name != full.Metadata.Name })
	if got := ownerAndMode(next, "/s/large"); got != "missing" {
		t.Errorf("the new task has the file: %s", got)
	}
	contains(t, "events", w.Ctl("get", "events"), "its emptyDir s exceeds its size of 1")
}

// kubeShop returns a web server, and a database with a volume and a Secret.
func kubeShop(namespace string) string {
	return deployment(namespace, "web", `containers: [{name: c, image: "warren.io/hello:1", env: [{name: SITE, value: `+namespace+`}]}]`) +
		kubeObject(namespace, "Service", "web", "spec: {type: NodePort, selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}") +
		kubeObject(namespace, "Secret", "login", "stringData: {PASSWORD: of-"+namespace+"}") +
		kubeObject(namespace, "Service", "db", "spec: {clusterIP: None, selector: {app: db}, ports: [{port: 8080}]}") + `---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg, namespace: ` + namespace + `}
spec:
  serviceName: db
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce]}}]
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: c
        image: warren.io/hello:1
        args: [-rows, /data/rows]
        envFrom: [{secretRef: {name: login}}]
        volumeMounts: [{name: data, mountPath: /data}]
`
}

// TestKubernetesNamespaces applies the same files to two namespaces.
func TestKubernetesNamespaces(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(kubeShop("prod"))
	postRow(w, w.AwaitTask("prod-db", "runs", ready))
	for _, namespace := range []string{"staging", "prod"} {
		w.Apply(kubeShop(namespace))
	}
	if got, want := strings.Fields(w.Ctl("get", "services", "-o", "name")),
		[]string{"service/prod-db", "service/prod-web", "service/staging-db", "service/staging-web"}; !slices.Equal(got, want) {
		t.Fatalf("there are %q, want %q", got, want)
	}
	for _, site := range []struct{ namespace, prefix, rows string }{{"prod", "prod-", "1"}, {"staging", "staging-", "0"}} {
		db := w.AwaitTask(site.prefix+"db", "has its name", func(x v1.Task) bool { return ready(x) && x.Spec.HostnameOrdinal })
		if h := visit(w, db); h.Hostname != "pg-0" || !slices.Contains(h.Env, "PASSWORD=of-"+site.namespace) || countRows(w, db) != site.rows {
			t.Errorf("the database of %s is %s, with %s rows and %q", site.namespace, h.Hostname, countRows(w, db), h.Env)
		}
		domain := "." + site.namespace + ".svc.cluster.local"
		hosts, _ := os.ReadFile(inTask(db, "/etc/hosts"))
		contains(t, "its hosts", string(hosts), "pg-0.db"+domain+" pg-0")
		web := w.AwaitTask(site.prefix+"web", "runs", func(x v1.Task) bool { return ready(x) && len(x.Spec.DNS.Searches) > 0 })
		w.Ctl("cp", insideProgram(t), web.Metadata.Name+":/inside")
		for _, name := range []string{"db", "db." + site.namespace, "db" + domain, "pg-0.db", "pg-0.db" + domain} {
			w.Await(name+" leads to the database of "+site.namespace, func() bool { return lookup(w, web, name) == db.Status.Address })
		}
		w.Await("the node port leads to "+site.namespace, func() bool {
			ports := harness.Item[v1.VIP](w, "vips", site.prefix+"web").Spec.NodePorts
			if len(ports) != 1 {
				return false
			}
			a := w.Visit(fmt.Sprintf("http://%s:%d/env", w.Address.Addr(), ports[0].HostPort))
			return a.Err == nil && strings.Contains(a.Body, "SITE="+site.namespace)
		})
	}
	if r := w.Feed(kubeShop("prod"), "delete", "-f", "-"); r.Code != 0 || !strings.Contains(r.Out, "service/prod-web deleted") {
		t.Errorf("delete does not find prod: %s%s", r.Out, r.Stderr)
	}
}

// TestKubernetesSafeguards checks from inside tasks that a policy closes a namespace, and that plain names stay in theirs.
func TestKubernetesSafeguards(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	server := func(namespace, name string) string {
		return deployment(namespace, name, `containers: [{name: c, image: "warren.io/hello:1", readinessProbe: {tcpSocket: {port: 8080}}}]`) +
			kubeObject(namespace, "Service", name, "spec: {selector: {app: "+name+"}, ports: [{port: 80, targetPort: 8080}]}")
	}
	prod := func(rules string) string {
		return server("prod", "db") + server("prod", "web") + "---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\n" +
			"metadata: {name: closed, namespace: prod}\nspec: {podSelector: {}, policyTypes: [Ingress, Egress], " + rules + "}\n"
	}
	w.Apply(server("default", "db")+server("staging", "web")+prod("ingress: [{}], egress: [{}]"), "--wait")
	staging, web, db := w.AwaitTask("staging-web", "runs", ready), w.AwaitTask("prod-web", "runs", ready), w.AwaitTask("prod-db", "runs", ready)
	program := insideProgram(t)
	w.Ctl("cp", program, staging.Metadata.Name+":/inside")
	w.Ctl("cp", program, web.Metadata.Name+":/inside")
	expect := func(from v1.Task, address, want string) {
		t.Helper()
		w.Await(fmt.Sprintf("%s to %s: %s", from.Metadata.Name, address, want), func() bool {
			return strings.Contains(w.Ctl("exec", from.Metadata.Name, "--", "/inside", "dial", address), want)
		})
	}
	expect(staging, "db.prod:80", "connected")
	expect(staging, "db.default:80", "connected")
	expect(staging, "web:80", "connected")
	for _, name := range []string{"db", "db.", "tasks.db"} {
		if got := lookup(w, staging, name); strings.Contains(got, harness.Item[v1.VIP](w, "vips", "db").Spec.Address) || strings.HasPrefix(got, "10.") {
			t.Errorf("in staging, %s leads to %s", name, got)
		}
	}

	w.Apply(prod(""), "--wait")
	expect(staging, "db.prod:80", "refused")
	expect(staging, db.Status.Address+":8080", "refused")
	expect(web, "db:80", "refused")
	expect(web, "db.default:80", "refused")

	w.Apply(prod("ingress: [{from: [{podSelector: {}}]}], egress: [{to: [{podSelector: {}}]}]"), "--wait")
	expect(web, "db:80", "connected")
	expect(staging, "db.prod:80", "refused")
	if r := w.Feed(server("prod", "db"), "apply", "-f", "-"); r.Code == 0 || !strings.Contains(r.Stderr, "would lose the limits") {
		t.Errorf("without its policy: exit code %d\n%s%s", r.Code, r.Out, r.Stderr)
	}
}

// TestKubernetesPeers checks that the pods of a StatefulSet find each other before any of them is ready.
func TestKubernetesPeers(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	w.Apply(kubeObject("prod", "Service", "peers", "spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: db}}") + `---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: prod}
spec:
  serviceName: peers
  replicas: 2
  podManagementPolicy: Parallel
  template:
    metadata: {labels: {app: db}}
    spec:
      containers: [{name: c, image: "warren.io/hello:1", readinessProbe: {tcpSocket: {port: 1}}}]
`)
	var first, second v1.Task
	w.Await("both tasks run", func() bool {
		all := slices.DeleteFunc(w.Tasks("prod-peers"), func(x v1.Task) bool { return x.Status.Phase != v1.TaskRunning })
		if len(all) == 2 {
			first, second = all[0], all[1]
		}
		return len(all) == 2
	})
	w.Ctl("cp", insideProgram(t), first.Metadata.Name+":/inside")
	for _, name := range []string{"db-1.peers", "db-1.peers.prod.svc.cluster.local"} {
		w.Await(name+" leads to the second task", func() bool { return lookup(w, first, name) == second.Status.Address })
	}
	if slices.ContainsFunc(w.Tasks("prod-peers"), ready) {
		t.Error("a task is ready, which proves nothing")
	}
}

// chartWithHooks has a hook for the installation, and one for every release. They print a number of lines.
func chartWithHooks(lines int, script string) string {
	const hook = `---
apiVersion: batch/v1
kind: Job
metadata: {%s, annotations: {helm.sh/hook: "%s"}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
      - {name: c, image: "warren.io/hello:1", args: [-lines, "%d", -exit, "0"], envFrom: [configMapRef: {name: sql}]}
`
	return kubeObject("default", "ConfigMap", "sql", "data: {1.sql: "+script+"}") +
		fmt.Sprintf(hook, "name: seed", "post-install", lines) +
		fmt.Sprintf(hook, "generateName: migrate-", "pre-install,pre-upgrade", lines)
}

// TestHelmHooks applies each release of a chart twice, and counts the runs of its hooks.
func TestHelmHooks(t *testing.T) {
	t.Parallel()
	w := startNode(t)
	var known []string
	for _, release := range []struct {
		lines  int
		script string
		runs   int
	}{{1, "create", 2}, {2, "create", 1}, {2, "alter", 1}} {
		for range 2 {
			r := w.Feed(chartWithHooks(release.lines, release.script), "apply", "-f", "-", "--wait")
			if r.Code != 0 {
				t.Fatalf("%+v: exit code %d\n%s%s", release, r.Code, r.Out, r.Stderr)
			}
		}
		tasks := strings.Fields(w.Ctl("get", "tasks", "-o", "name"))
		tasks = slices.DeleteFunc(tasks, func(name string) bool { return slices.Contains(known, name) })
		if len(tasks) != release.runs || !strings.HasPrefix(tasks[0], "task/migrate") {
			t.Fatalf("%+v: the new tasks are %q", release, tasks)
		}
		contains(t, "log", w.Ctl("logs", tasks[0]), fmt.Sprint("line ", release.lines))
		known = append(known, tasks...)
	}
}
