package kubernetes_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	v1 "warren.io/warren/apis/v1"
)

func pick(random *rand.Rand, words ...string) string { return words[random.IntN(len(words))] }

// asKubernetes decodes YAML as Kubernetes does: by way of JSON.
func asKubernetes(text string, to any) error {
	data, err := yaml.YAMLToJSON([]byte(text))
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}

func TestQuantitiesAgreeWithKubernetes(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 1))
	for range 1000 {
		amount := fmt.Sprintf(pick(random, "%s", "%s", "'%s'", "' %s '"), pick(random, "", "", "+", "-")+
			pick(random, "0", "1", "12", "010", "1_0", "0x1F", ".5", "5.", "1.1", "1.5000", "0.0001", "0.1234567891")+
			pick(random, "", "", "n", "u", "m", "k", "M", "G", "Ki", "Mi", "Gi", "Ti", "e3", "E+2", "e-2", "K", "MB"))
		var want resource.Quantity
		valid := asKubernetes(amount, &want) == nil && want.Sign() >= 0
		objects, _, err := convert(web("", fmt.Sprintf("resources: {requests: {cpu: %s, memory: %[1]s}},", amount)))
		if valid != (err == nil) {
			t.Fatalf("%s: error = %v, valid in Kubernetes = %t", amount, err, valid)
		}
		if !valid {
			continue
		}
		got := objects[0].(*v1.Service).Spec.Resources.Reservations
		if int64(got.CPU) != want.MilliValue() || int64(got.Memory) != want.Value() {
			t.Fatalf("%s = %+v, want %dm and %d bytes", amount, got, want.MilliValue(), want.Value())
		}
	}
}

// A manifest means the same as the JSON that Kubernetes' parser makes of it.
func TestSpellingsAgreeWithKubernetes(t *testing.T) {
	random := rand.New(rand.NewPCG(4, 2))
	number := func(n int) string {
		return fmt.Sprintf(pick(random, "%d", "+%d", "0%o", "0o%o", "0x%X", "0b%b", "%d.0", "%de0", "%d_", "!!int '%d'"), n)
	}
	for range 300 {
		spell := strings.NewReplacer("ZERO", number(0), "TWO", number(2), "PORT", number(80), "MODE", number(0o440),
			"YES", pick(random, "true", "True", "TRUE", "yes", "Yes", "y", "Y", "on", "ON", "null"),
			"NO", pick(random, "false", "False", "FALSE", "no", "NO", "n", "N", "off", "Off", "~"),
			"TEXT", pick(random, "a", "'no'", "!!str 010", "2001-01-01", "12:30", "!!binary YQ==", `"\u00e4"`, "''", "~"))
		var written, parsed string
		for _, doc := range []string{
			workload("Deployment", "default", "web",
				"replicas: TWO, paused: NO, strategy: {rollingUpdate: {maxSurge: ZERO, partition: ZERO}},",
				"shareProcessNamespace: NO, hostUsers: YES, terminationGracePeriodSeconds: TWO, securityContext: {runAsUser: TWO}, "+
					"volumes: [{name: v, secret: {secretName: s, defaultMode: MODE, optional: YES}}], "+
					"initContainers: [{name: i, image: a, securityContext: {privileged: NO}}],",
				"tty: NO, tty: YES, args: [TEXT], env: [{name: A, value: TEXT}], ports: [{containerPort: PORT}], "+
					"volumeMounts: [{name: v, mountPath: /v}], readinessProbe: {tcpSocket: {port: PORT}},"),
			frontend("web", "ports: [{port: PORT, targetPort: PORT}]"),
			object("ConfigMap", "default", "c", "immutable: NO, data: {a: first, a: TEXT}"),
			"---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: web}, " +
				"spec: {defaultBackend: {service: {name: web, port: {number: PORT}}}}}\n",
		} {
			var data json.RawMessage
			if err := asKubernetes(spell.Replace(doc), &data); err != nil {
				t.Fatal(err)
			}
			written += spell.Replace(doc)
			parsed += "---\n" + string(data) + "\n"
		}
		if got, want := converted(t, written), converted(t, parsed); got != want {
			t.Fatalf("%s\ngives %s\nwant  %s", written, got, want)
		}
	}
}

func converted(t *testing.T, text string) string {
	t.Helper()
	objects, _, err := convert(text)
	if err != nil {
		t.Fatalf("%s\n%v", text, err)
	}
	data, err := json.Marshal(objects)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestValuesOfKubernetes(t *testing.T) {
	second := func(first, second string) string { return web("", first+" name: a, image: a}, {"+second) }
	cron := job("CronJob", "default", "", "")
	const ready = "readinessProbe: {tcpSocket: {port: 81}},"
	check(t, []conversion{
		{web("", "securityContext: {capabilities: {drop: [all], add: [net_raw]}},"), "kept", "add:[NET_RAW],drop:[ALL]"},
		{web("", "args: [a, null, b],"), "kept", "args:[a,,b]"},
		{web("", "resources: {limits: {cpu: 5m}},"), "kept", "cpu:10m"},
		{web("", "resources: {requests: {memory: 512m}},"), "warned", "thousandths of a byte"},
		{web("", "resources: {limits: {cpu: 1E}},"), "refused", "out of range"},
		{web("", "resources: {limits: {memory: '1e-999999999'}},"), "refused", "out of range"},
		{web("", "readinessProbe: {httpGet: {port: 1, path: a b}},"), "kept", "path:/a%20b"},
		{web("securityContext: {sysctls: [{name: net/core/somaxconn, value: '9'}]},", ""), "kept", "net.core.somaxconn:9"},
		{web("volumes: [{name: v, emptyDir: null, hostPath: {path: /a}}],", "volumeMounts: [{name: v, mountPath: v}],"),
			"kept", "{path:/v,hostPath:/a}"},
		{web("", "") + frontend("web", "ports: [{port: 80, targetPort: ''}]"), "kept", "ports:[{port:80}]"},
		{web("initContainers: [{image: a, name: "+strings.Repeat("x", 63)+"}],", ""), "kept", "xxx-"},
		{web("initContainers: [{image: a, name: a--b}],", ""), "kept", "name:a-b-"},
		{strings.Replace(job("Job", "default", "", ""), "report", "to-1.2", 1), "kept", "name:to-1-2-"},
		{web("", "env: [{name: 2FA, value: a}], args: [$(2FA)],"), "kept", "args:[a],env:[{name:2FA,value:a}]"},
		{web("", "envFrom: [{secretRef: {name: a}}], args: [$(2FA)],"), "kept", "expandEnv:true"},
		{web("", "lifecycle: {stopSignal: SIGRTMAX-1},"), "kept", "stopSignal:SIGRTMAX-1"},
		{web("terminationGracePeriodSeconds: 18000,", ""), "kept", "stopGracePeriod:5h"},
		{web("", "livenessProbe: {tcpSocket: {port: 1}, failureThreshold: 360},"), "kept", "retries:360"},
		{web("", "startupProbe: {tcpSocket: {port: 1}, failureThreshold: 2147483647},"), "kept", "startPeriod:876000h"},
		{object("ConfigMap", "default", strings.Repeat("x", 253), "data: {a: b}"), "kept", "xxx-"},
		{strings.Replace(cron, "image:", "imagePullPolicy: Never, image:", 1), "kept", v1.PullPolicyKey("") + ":Never"},
		{strings.Replace(cron, "30 2 * * *", "0 0 31 2 *", 1), "warned", "suspend:true"},
		{strings.Replace(cron, "30 2 * * *", "0 0 32 2 *", 1), "refused", "spec.schedule"},
		{object("ConfigMap", "default", "a", "metadata: {name: b}"), "refused", "is given twice"},
		{second("", ready), "kept", "readiness:{tcp:{port:81}"},
		{second("readinessProbe: {tcpSocket: {port: 80}},", ready), "warned", "readiness:{tcp:{port:80}"},
		{second("", "readinessProbe: {exec: {command: [a]}},"), "warned", "readinessProbe: has no effect"},
		{second("", "livenessProbe: {tcpSocket: {port: 81}},"), "warned", "livenessProbe: has no effect"},
		{web("initContainers: [{name: s, image: a, restartPolicy: Always, "+ready+"}],", ""), "warned", "has no effect"},
	})
	for days, want := range map[string]string{
		"7": "0", "1,7": "1,0", "5-7": "5,6,0", "Fri-7": "5,6,0", "1-7/2": "1,3,5,0", "2-7/2": "2,4,6", "*/7": "*/7",
	} {
		in := strings.Replace(job("CronJob", "default", "", ""), "30 2 * * *", "7 7 7 7 "+days, 1)
		check(t, []conversion{{in, "kept", "schedule:7 7 7 7 " + want + ",timeZone"}})
	}
}

func TestNamesWithDots(t *testing.T) {
	got := converted(t, workload("Deployment", "default", "example.org", "", "", ""))
	if !strings.Contains(got, `"name":"example-org-`) || strings.Contains(got, "aliases") {
		t.Errorf("got %s, want a name without dots, and no alias that hides the host", got)
	}
	// Release 0.2.1 accepted a dot in the part that it cut off. Under another name the job would run again.
	long := strings.Replace(job("Job", "prod", "", ""), "report", strings.Repeat("x", 40)+"-1.2", 1)
	newCluster(t).expect(long, "prod-"+strings.Repeat("x", 26)+"-a9f6974e")
}

func TestJSONThatIsNoYAML(t *testing.T) {
	const pod = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "%s"}, "spec": {"shareProcessNamespace": %s, "containers": ` +
		`[{"name": "c", "image": "a\/b", "args": ["\ud83d\ude00", "no"], "ports": [{"containerPort": 80}]}]}}` + "\n"
	first := fmt.Sprintf(pod, "a", "null")
	check(t, []conversion{
		{first, "kept", "image:a/b,args:[\U0001F600,no]"},
		{first + fmt.Sprintf(pod, "b", "false"), "warned", "in.yaml:2: Pod/b"},
		{first + "---\n" + fmt.Sprintf(pod, "b", "true"), "refused", "in.yaml:3: Pod/b"},
		{first + `{"apiVersion": `, "refused", "in.yaml"},
	})
}

// What stays below the limit of one container must not add up without limit.
func TestExpansionOfAllContainersIsLimited(t *testing.T) {
	doubling, keys := "{name: V0, value: xx},", ""
	for i := 1; i < 18; i++ {
		doubling += fmt.Sprintf(`{name: V%d, value: "$(V%d)$(V%[2]d)"},`, i, i-1)
	}
	for i := range 200 {
		keys += fmt.Sprintf("K%d: a,", i)
	}
	many := func(container string) string {
		return web("initContainers: [&c {name: i, image: a, "+container+"}"+strings.Repeat(", *c", 500)+"],", "")
	}
	for name, text := range map[string]string{
		"references": many("env: [" + doubling + "]"),
		"aliases":    many("args: [" + strings.Repeat("$", 100_000) + "]"),
		"envFrom": object("ConfigMap", "default", "c", "data: {"+keys+"}") +
			many("envFrom: ["+strings.Repeat("{configMapRef: {name: c}},", 20)+"]"),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _, err := convert(text)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "expand") {
			t.Errorf("%s: error = %.200v, want one about expansion", name, err)
		}
		if used := (after.TotalAlloc - before.TotalAlloc) >> 20; used > 128 {
			t.Errorf("%s: allocated %d MiB, want at most 128", name, used)
		}
	}
}
