package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/manifest"
)

// workload returns a workload with more fields in its spec, its pod and its container, each followed by a comma.
func workload(kind, namespace, name, spec, pod, container string) string {
	return fmt.Sprintf("---\n{apiVersion: apps/v1, kind: %s, metadata: {name: %s, namespace: %s}, spec: {%s template: "+
		"{metadata: {labels: {app: %[2]s}}, spec: {%[5]s containers: [{%s name: c, image: 'hello:1'}]}}}}\n",
		kind, name, namespace, spec, pod, container)
}

func object(kind, namespace, name, rest string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: %s, metadata: {name: %s, namespace: %s}, %s}\n", kind, name, namespace, rest)
}

func web(pod, container string) string {
	return workload("Deployment", "default", "web", "", pod, container)
}

func frontend(name, spec string) string {
	return object("Service", "default", name, "spec: {selector: {app: web}, "+spec+"}")
}

func convert(text string) ([]meta.Object, []manifest.Problem, error) {
	return kubernetes.Convert([]manifest.Text{{Name: "in.yaml", Data: []byte(text)}})
}

// outcome returns the refusals, or the warnings and the objects as JSON without quotes.
func outcome(t *testing.T, text string) string {
	t.Helper()
	objects, warnings, err := convert(text)
	if err != nil {
		return "refused: " + err.Error()
	}
	data, err := json.Marshal(objects)
	if err != nil {
		t.Fatal(err)
	}
	if len(warnings) > 0 {
		return fmt.Sprintf("warned: %s\n%s", warnings, strings.ReplaceAll(string(data), `"`, ""))
	}
	return "kept: " + strings.ReplaceAll(string(data), `"`, "")
}

type conversion struct{ in, verdict, want string }

func check(t *testing.T, all []conversion) {
	t.Helper()
	for _, c := range all {
		if got := outcome(t, c.in); !strings.HasPrefix(got, c.verdict) || !strings.Contains(got, c.want) {
			t.Errorf("%s\ngives %s\nwant %s with %s", c.in, got, c.verdict, c.want)
		}
	}
}

var (
	login    = object("Secret", "default", "login", "stringData: {P: hunter2}")
	settings = object("ConfigMap", "default", "settings", "data: {L: debug, M: x}")
)

const password = "{name: P, valueFrom: {secretKeyRef: {name: login, key: P}}}"

func TestVariables(t *testing.T) {
	field := func(path string) string {
		return `env: [{name: F, valueFrom: {fieldRef: {fieldPath: "` + path + `"}}}],`
	}
	check(t, []conversion{
		{web("", `env: [{name: A, value: "1"}, {name: B, value: "$(A)$$(A)$(c)"}], args: ["$(B)"],`), "kept",
			"args:[1$(A)$(c)],env:[{name:A,value:1},{name:B,value:1$(A)$(c)}],labels"},
		{web("", `env: [{name: B, value: "$(AA)"}, {name: AA, value: "1"}],`), "warned", "$(AA) stays as it is written"},
		{web("", `env: [{name: A, value: "1"}, {name: A, value: "$(A)2"}],`), "kept", "env:[{name:A,value:12}]"},
		{web("", `args: ["$(DB_SERVICE_HOST)"],`), "refused", "use the name of the service"},
		{login + web("", `env: [`+password+`, {name: U, value: "a:$(P)$$"}],`), "kept", "{name:U,value:a:$(P)$$}],expandEnv:true"},
		{login + web("", `env: [`+password+`, {name: P, value: "a$(P)"}],`), "refused", "P is set twice"},
		{login + web("", `envFrom: [{secretRef: {name: login}}], args: ["$(P)"],`), "kept",
			"args:[$(P)],envFrom:[{secret:login}],expandEnv:true"},
		{web("", `envFrom: [{secretRef: {name: other}}], args: ["$(P)"],`), "kept",
			"args:[$(P)],envFrom:[{secret:other}],expandEnv:true"},
		{settings + web("", `env: [{name: L, valueFrom: {configMapKeyRef: {name: settings, key: L}}}], args: ["$(L)"],`), "kept",
			"args:[$(L)],envFrom:[{name:L,config:settings,key:L}],expandEnv:true"},
		{settings + web("", `env: [{name: L, value: own}], envFrom: [{configMapRef: {name: settings}}],`), "kept",
			"env:[{name:L,value:own},{name:M,value:x}]"},
		{settings + web("", `env: [{name: N, valueFrom: {configMapKeyRef: {name: settings, key: N}}}],`), "refused", "has no key N"},
		{settings + web("", `env: [{name: N, valueFrom: {configMapKeyRef: {name: settings, key: N, optional: true}}}],`), "kept",
			"optional:true"},
		{web("", `env: [{name: A, value: "1"}], livenessProbe: {exec: {command: [x, "$(A)"]}},`), "kept", "command:[x,1]"},
		{login + web("", `env: [`+password+`, {name: U, value: "$(P)$(N)"}, {name: N, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}],`),
			"refused", "$(N) is used before it is set"},
		{web("", field("metadata.namespace")), "kept", "{name:F,value:default}"},
		{web("", field("metadata.labels['app']")), "kept", "{name:F,value:web}"},
		{web("", field("metadata.uid")), "refused", "metadata.uid has no equivalent"},
		{web("", field("status.hostIP")), "warned", "field:Node.Address"},
		{workload("StatefulSet", "default", "db", "", "", field("metadata.name")), "kept", "field:Task.Hostname"},
		{web("", `resources: {limits: {cpu: 1500m}}, env: [{name: N, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}],`), "kept",
			"{name:N,value:2}"},
	})
}

func TestSecurityAndVolumes(t *testing.T) {
	mounted := func(volume, mount string) string {
		return web("volumes: [{name: v, "+volume+"}],", "volumeMounts: [{name: v, mountPath: /v, "+mount+"}],")
	}
	check(t, []conversion{
		{web("securityContext: {runAsNonRoot: true},", ""), "kept", "runAsNonRoot:true"},
		{web("securityContext: {runAsNonRoot: true},", "securityContext: {runAsUser: 0},"), "refused", "runAsNonRoot forbids"},
		{web("securityContext: {runAsNonRoot: true},", "securityContext: {runAsNonRoot: false},"), "kept", "image:hello:1,labels"},
		{web("securityContext: {runAsUser: 1, runAsGroup: 2}, initContainers: [{name: i, image: a, securityContext: {runAsUser: 3}}],", ""),
			"kept", "user:1:2,initContainers:[{name:i,image:a,user:3:2}]"},
		{web("initContainers: [{name: i, image: a}],", "securityContext: {capabilities: {drop: [ALL]}},"), "kept", "capabilities:{add:[CHOWN]}"},
		{web("initContainers: [{name: i, image: a, securityContext: {privileged: true}}],", ""), "refused", "except for false"},
		{web("initContainers: [{name: s, image: a, restartPolicy: Always}],", ""), "kept", "sidecars:[{name:s"},
		{web("initContainers: [{name: s, image: a, restartPolicy: Always}, {name: i, image: a}],", ""), "refused", "before the sidecar s"},
		{web("securityContext: {seccompProfile: {type: Localhost}},", ""), "refused", "except for RuntimeDefault"},
		{web("hostUsers: false,", ""), "refused", "hostUsers"},
		{mounted("secret: {secretName: s}", ""), "kept", "secret:s,uid:0,gid:0,mode:0644"},
		{mounted("secret: {secretName: s, defaultMode: 256, optional: true}", ""), "kept", "optional:true,uid:0,gid:0,mode:0400"},
		{mounted("secret: {secretName: s, defaultMode: 644}", ""), "refused", "write it in octal"},
		{mounted("configMap: {name: s, items: [{key: k, path: a/b}]}", "subPath: a/b"), "kept", "mounts:[{path:/v,config:s,key:k"},
		{mounted("configMap: {name: s, items: [{key: k, path: ../b}]}", ""), "refused", "points outside the volume"},
		{mounted("emptyDir: {medium: Memory, sizeLimit: 1Mi}", ""), "kept", "tmpfs:{size:1Mi}"},
		{mounted("emptyDir: {}", "subPath: tmp"), "kept", "emptyDir:{name:v-"},
		{mounted("hostPath: {path: /a}", "subPath: b"), "kept", "hostPath:/a/b"},
		{mounted("hostPath: {path: /a, type: DirectoryOrCreate}", "subPath: b"), "kept", "create-host-paths:/a/b"},
		{mounted("persistentVolumeClaim: {claimName: d}", "subPath: b"), "refused", "mounted as a whole"},
		{mounted("nfs: {server: a}", ""), "refused", "nfs: has no equivalent"},
		{object("PersistentVolumeClaim", "default", "d", "spec: {volumeMode: Block}"), "refused", "except for Filesystem"},
	})
}

func TestWorkloadsAndServices(t *testing.T) {
	annotatedPod := func(annotations string) string {
		return "{apiVersion: v1, kind: Pod, metadata: {name: web, annotations: {" + annotations + "}}, " +
			"spec: {containers: [{name: c, image: a}]}}"
	}
	stateful := func(spec string) string { return workload("StatefulSet", "default", "web", spec, "", "") }
	check(t, []conversion{
		{web("shareProcessNamespace: false, affinity: {nodeAffinity: {}},", ""), "warned", "shareProcessNamespace: has no equivalent here, and is ignored"},
		{workload("Deployment", "default", "a/b", "", "", ""), "refused", "metadata.name"},
		{web("hostPID: true, hostIPC: true,", ""), "kept", "hostIPC:true,hostPID:true"},
		{web("hostNetwork: true,", ""), "kept", "hostname:{{.Node.Hostname}}"},
		{annotatedPod("warren.io/eviction: Never"), "kept", "eviction:Never"},
		{annotatedPod("warren.io/cpuset: '1', warren.io/cpu-shares: '512'"), "kept", "resources:{cpuset:1,cpuShares:512}"},
		{annotatedPod("warren.io/update-lock: 30m"), "kept", "updateLock:{timeout:30m"},
		{annotatedPod("warren.io/update-lock: 'true'"), "refused", "is not a timeout"},
		{annotatedPod("warren.io/env-templates: 'true'"), "kept", "envTemplates:true"},
		{annotatedPod("warren.io/cpu-shares: many"), "refused", "warren.io/cpu-shares: has the wrong type"},
		{annotatedPod("warren.io/ipc-of: display, warren.io/pid-of: display"), "kept", "ipcOf:display,pidOf:display"},
		{annotatedPod("warren.io/lan-address: 192.0.2.5/24, warren.io/lan-parent: eth1"), "kept", "lan:[{address:192.0.2.5/24,parent:eth1}]"},
		{annotatedPod("warren.io/lan-parent: eth1"), "refused", "lan[0].address"},
		{web("shareProcessNamespace: true,", ""), "refused", "shareProcessNamespace"},
		{web("serviceAccountName: a,", ""), "warned", "no rights"},
		{web("", "") + object("HorizontalPodAutoscaler", "default", "web", ""), "warned", "warrenctl scale"},
		{web("", "") + object("NetworkPolicy", "default", "web", ""), "refused", "did you mean 'networking.k8s.io/v1'?"},
		{web("", "") + object("ResourceQuota", "default", "web", ""), "refused", "ResourceQuota has no equivalent"},
		{web("", "") + web("", ""), "refused", "is defined twice"},
		{web("", "tty: true, tty: false,"), "warned", "is given twice"},
		{web("terminationGracePeriodSeconds: 0,", ""), "kept", "stopGracePeriod:0s"},
		{web("initContainers: [&a {name: i, image: a, tty: true}, {<<: *a, name: j}],", ""), "kept", "{name:j,image:a,tty:true}"},
		{web("", "startupProbe: {tcpSocket: {port: 1}, initialDelaySeconds: 5, failureThreshold: 6},"), "kept", "startPeriod:1m5s"},
		{web("", "readinessProbe: {httpGet: {port: 1, scheme: HTTPS, httpHeaders: [{name: host, value: a}]}},"), "kept",
			"headers:{Host:a},tls:true"},
		{web("", "ports: [{containerPort: 80, hostPort: 81}],"), "kept", "nodePorts:[{targetPort:80,hostPort:81,publish:Host}]"},
		{stateful("updateStrategy: {type: OnDelete},"), "refused", "except for RollingUpdate"},
		{stateful("updateStrategy: {rollingUpdate: {partition: 2}},"), "refused", "partition"},
		{stateful("replicas: 2,"), "kept", "ordered-ready:true"},
		{web("", "") + frontend("web", "type: NodePort, ports: [{port: 80}]"), "kept", "nodePorts:[{targetPort:80,publish:Cluster}]"},
		{web("", "") + frontend("web", "type: LoadBalancer, externalTrafficPolicy: Local, ports: [{port: 80}]"), "kept",
			"{port:80,publish:Host}"},
		{web("", "") + frontend("outside", "type: LoadBalancer, ports: [{port: 80}]") + frontend("web", "ports: [{port: 80}]"), "kept",
			"ports:[{port:80,publish:Cluster}],aliases:[outside]"},
		{web("", "") + frontend("web", "clusterIP: None") + frontend("read", "ports: [{port: 80}]"), "kept", "taskAliases:[web]"},
		{web("", "") + frontend("a", "ports: [{port: 80}]") + frontend("b", "ports: [{port: 80, targetPort: 81}]"), "refused",
			"a different targetPort"},
		{workload("Deployment", "prod", "web", "", "", "") + frontend("web", ""), "refused", "selects 0 workloads"},
		{workload("Deployment", "prod", "web", "", "", "env: ["+password+"],"), "kept", "secret:prod-login,key:P}],dns:{searches:[prod.warren,svc.warren]}"},
		{workload("Deployment", "a-b", "c", "", "", "") + workload("Deployment", "a", "b-c", "", "", ""), "refused", "rename one of them"},
		{workload("Deployment", "prod", strings.Repeat("x", 38), "", "", ""), "kept", "aliases:[" + strings.Repeat("x", 38) + ".prod]"},
	})
}

// Small files must not stand for huge ones.
func TestExpansionIsLimited(t *testing.T) {
	aliases, variables := "a0: &a0 [x, x]\n", "{name: V0, value: xx},"
	for i := 1; i < 60; i++ {
		aliases += fmt.Sprintf("a%d: &a%[1]d [*a%d, *a%[2]d]\n", i, i-1)
		variables += fmt.Sprintf(`{name: V%d, value: "$(V%d)$(V%[2]d)"},`, i, i-1)
	}
	check(t, []conversion{
		{aliases, "refused", "is too large"}, {"a: &a [*a]", "refused", "nested too deeply"},
		{web("", "env: ["+variables+"],"), "refused", "expand to more than"},
	})
}

// Whatever takes the place of a part of a manifest, it is refused or becomes valid objects.
func TestDamagedManifests(t *testing.T) {
	words := strings.Fields(login + settings + frontend("web", "type: NodePort , ports: [ {port: 80 , targetPort: http } ]") +
		web("securityContext: {fsGroup: 1 } , volumes: [ {name: v , configMap: {name: settings , items: [ {key: L , path: a } ] } } ] ,",
			`ports: [ {name: http , containerPort: 80 } ] , envFrom: [ {secretRef: {name: login } } ] , args: [ "$(P)" ] , `+
				`env: [ {name: N , valueFrom: {resourceFieldRef: {resource: limits.cpu , divisor: 1m } } } ] , resources: {limits: {cpu: 1 } } , `+
				`startupProbe: {exec: {command: [ a ] } } , volumeMounts: [ {name: v , mountPath: /v } ] ,`))
	others, random := []string{"null", "[]", "{}", "-1", "0", "''", "[null]", "true", "x", "99999999999999999999"}, rand.New(rand.NewPCG(1, 2))
	converted := 0
	for range 1500 {
		damaged := append([]string(nil), words...)
		damaged[random.IntN(len(words))] = others[random.IntN(len(others))]
		objects, _, err := convert(strings.ReplaceAll(strings.Join(damaged, " "), "---", "\n---\n"))
		if err == nil {
			converted++
		}
		for _, o := range objects {
			var wrong meta.Problems
			o.SetDefaults()
			if o.Validate(&wrong); wrong.Err() != nil {
				t.Fatalf("%s\ngives %v", damaged, wrong.Err())
			}
		}
	}
	if converted == 0 {
		t.Error("all were refused")
	}
}

func TestExpandEnv(t *testing.T) {
	values := map[string]string{"A": "1", "B": "$(A)", "E": ""}
	for text, want := range map[string]string{
		"$(A)$(A)": "11", "$(B)": "$(A)", "x$(E)y": "xy", "$$(A)": "$(A)", "$$$(A)": "$1", "$(C)": "$(C)", "$(A": "$(A", "$": "$", "$A": "$A",
		"$()": "$()", "$(C$(A))": "$(C$(A))", "$($$": "$($", "${A}": "${A}", "$(A))": "1)",
	} {
		if got := v1.ExpandEnv(text, func(name string) (string, bool) { v, ok := values[name]; return v, ok }); got != want {
			t.Errorf("%s gives %s, want %s", text, got, want)
		}
	}
}
