package kubernetes_test

import (
	"regexp"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

func hook(events, release string) string {
	return strings.NewReplacer("name: report,", "name: report, annotations: {helm.sh/hook: '"+events+"'},",
		"hello:1", "hello:"+release).Replace(job("Job", "prod", "", ""))
}

// finish ends the job of the first release.
func (c cluster) finish(condition string) {
	c.Helper()
	o, err := c.raw.Get(c.Context(), meta.Key{Kind: "Job", Name: "prod-report"})
	if err != nil {
		c.Fatal(err)
	}
	j := o.Clone().(*v1.Job)
	j.Status.Conditions = meta.Conditions{{Type: condition, Status: meta.True}}
	if condition == v1.ConditionFailed {
		j.Status.FailedRun = v1.JobRun(j)
	}
	if _, err := c.raw.Commit(c.Context(), store.UpdateOp(j)); err != nil {
		c.Fatal(err)
	}
}

func TestTestsOfChartsAreLeftOut(t *testing.T) {
	pod := object("Pod", "default", "probe, labels: {app: web}, annotations: {helm.sh/hook: test}",
		"spec: {containers: [{name: c, image: a}]}")
	objects, warnings, err := convert(web("", "") + frontend("web", "") + pod)
	if err != nil || len(objects) != 1 || len(warnings) != 1 {
		t.Fatalf("%d objects, warnings %v, error %v; want one object and one warning", len(objects), warnings, err)
	}
}

func TestHookRunsOnceForEachRelease(t *testing.T) {
	const events = "pre-install, pre-upgrade"
	c := newCluster(t)
	c.expect(job("Job", "prod", "", ""), "prod-report") // as release 0.2.1 stored a hook
	c.finish(v1.ConditionComplete)
	c.expect(hook(events, "1"), "prod-report")
	second := c.apply(hook(events, "2"))
	if !strings.HasPrefix(second, "prod-report-") {
		t.Fatalf("the second release is %s, want a new job", second)
	}
	c.expect(hook(events, "2"), second)
	c.expect(hook(events, "1"), "prod-report")

	objects, _, err := convert(hook(events, "2"))
	if err != nil {
		t.Fatal(err)
	}
	waiting := meta.New[v1.Service]("shop")
	waiting.Spec.DependsOn = []v1.Dependency{{Job: "prod-report"}}
	objects, _, err = kubernetes.KeepNames(t.Context(), c.Store, append(objects, waiting))
	if err != nil {
		t.Fatal(err)
	}
	if got := v1.DependenciesOf(objects[1])[0].Job; got != second {
		t.Errorf("the service waits for %s, want %s", got, second)
	}
}

func TestHookRunsAgainWithOtherScripts(t *testing.T) {
	release := func(script string) string {
		uses := job("Job", "prod", "", "volumes: [{name: v, configMap: {name: sql}}], "+
			"initContainers: [{name: i, image: a, volumeMounts: [{name: v, mountPath: /v}]}],")
		return strings.Replace(uses, "name: report,", "generateName: report-, annotations: {helm.sh/hook: pre-upgrade},", 1) +
			object("ConfigMap", "prod", "sql", "data: {a: "+script+"}")
	}
	for _, result := range []string{v1.ConditionComplete, v1.ConditionFailed} {
		c := newCluster(t)
		first := c.apply(release("create"))
		c.finish(result)
		c.expect(release("create"), first)
		second := c.apply(release("alter"))
		if !strings.Contains(second, "prod-report-") {
			t.Fatalf("after %s the second release is %s, want a new job", result, second)
		}
		c.expect(release("alter"), second)
	}
}

func TestValuesOfHooks(t *testing.T) {
	check(t, []conversion{
		{hook("Pre-Upgrade", "1"), "kept", "hook:pre-upgrade"},
		{hook("pre-rollback", "1"), "refused", "a rollback would go ahead without this hook"},
		{object("Pod", "default", "p, annotations: {helm.sh/hook: pre-upgrade}", "spec: {containers: [{name: c, image: a}]}"),
			"refused", "write it as a Job"},
		{hook("TEST", "1"), "warned", "is left out"},
		{strings.Replace(job("Job", "prod", "", ""), "name: report", "generateName: a-", 1), "refused", "write a name"},
	})
	for events, expires := range map[string]bool{"post-install": false, "post-install,post-upgrade": true} {
		got := converted(t, strings.Replace(hook(events, "1"), "template:", "ttlSecondsAfterFinished: 9, template:", 1))
		if strings.Contains(got, "ttlSeconds") != expires {
			t.Errorf("%s gives %s, want expiry = %t", events, got, expires)
		}
	}
}

func TestHookKeepsItsJob(t *testing.T) {
	for events, result := range map[string]string{"post-install": v1.ConditionComplete, "pre-upgrade": v1.ConditionFailed} {
		c := newCluster(t)
		c.expect(hook(events, "1"), "prod-report")
		c.finish(result)
		c.expect(hook(events, "2"), "prod-report")
	}
}

func namedHook(name, events, weight, release string) string {
	return strings.Replace(hook(events, release), "name: report, annotations: {", "name: "+name+", annotations: {helm.sh/hook-weight: '"+weight+"', ", 1)
}

// waits applies a text, and returns what each object waits for.
func (c cluster) waits(text string) string {
	c.Helper()
	objects, _, err := convert(text)
	if err == nil {
		objects, _, err = kubernetes.KeepNames(c.Context(), c.Store, objects)
	}
	if err != nil {
		c.Fatal(err)
	}
	c.write(objects)
	var all []string
	for _, o := range objects {
		line := o.Key().Name + ":"
		for _, on := range v1.DependenciesOf(o) {
			line += on.Key().Name + ","
		}
		all = append(all, regexp.MustCompile(`prod-|-[0-9a-f]{8}`).ReplaceAllString(strings.TrimSuffix(line, ","), ""))
	}
	return strings.Join(all, " ")
}

func TestHooksKeepTheirOrder(t *testing.T) {
	chart := func(release string) string {
		return namedHook("seed", "post-install,post-upgrade", "-9", release) + namedHook("migrate", "pre-install,pre-upgrade", "1", release) +
			namedHook("save", "pre-upgrade", "-1", release) + workload("Deployment", "prod", "web", "", "", "") + web("", "")
	}
	const installation, upgrade = "seed:save,migrate migrate: save: web:migrate web:", "seed:save,migrate migrate:save save: web:save,migrate web:"
	c := newCluster(t)
	for i, step := range [][2]string{{"1", installation}, {"1", installation}, {"2", upgrade}, {"2", upgrade}} {
		if got := c.waits(chart(step[0])); got != step[1] {
			t.Errorf("apply %d gives %s\nwant %s", i+1, got, step[1])
		}
	}

	argo := strings.Replace(hook("PostSync", "1"), "helm.sh/hook", "argocd.argoproj.io/hook", 1)
	ofRelease := func(text, name string) string {
		return strings.ReplaceAll(text, "labels: {", "labels: {app.kubernetes.io/instance: "+name+", ")
	}
	app := workload("Deployment", "prod", "web", "", "", "")
	for text, want := range map[string]string{
		argo + app: "report:web web:",
		ofRelease(hook("pre-install", "1")+app, "a"):                   "report: web:report",
		ofRelease(hook("pre-install", "1"), "a") + ofRelease(app, "b"): "report: web:",
	} {
		if got := newCluster(t).waits(text); got != want {
			t.Errorf("%s gives %s, want %s", text, got, want)
		}
	}
}

// Neither a policy nor the search in one namespace may repeat a hook, or replace the tasks of an unchanged file.
func TestUnchangedWorkloadsKeepRunning(t *testing.T) {
	files := hook("pre-upgrade", "1") + workload("Deployment", "prod", "web", "", "", "")
	objects, _, err := convert(files)
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range objects {
		v1.TemplateOf(o).DNS.Searches = []string{"prod.warren"}
	}
	c := newCluster(t)
	c.write(objects)
	c.finish(v1.ConditionComplete)
	for _, step := range []struct {
		text     string
		searches int
	}{{files + policy("prod", "p", ""), 1}, {strings.ReplaceAll(files, "hello:1", "hello:2"), 2}} {
		names := c.apply(step.text)
		o, err := c.Get(t.Context(), meta.Key{Kind: "Service", Name: "prod-web"})
		if err != nil {
			t.Fatal(err)
		}
		if got := v1.TemplateOf(o).DNS.Searches; len(got) != step.searches || (names == "prod-report prod-web") != (step.searches == 1) {
			t.Errorf("%s gives %s, and web searches %v", step.text, names, got)
		}
	}
}

func TestHookOfATeamRunsOnce(t *testing.T) {
	objects, _, err := convert(hook("pre-upgrade", "1"))
	if err != nil {
		t.Fatal(err)
	}
	objects[0].Meta().Annotate(v1.AnnotationProject, "prod")
	projects.Confine(objects[0], "prod")
	c := newCluster(t)
	if _, err := c.Commit(t.Context(), store.CreateOp(objects[0])); err != nil {
		t.Fatal(err)
	}
	c.finish(v1.ConditionComplete)
	c.expect(hook("pre-upgrade", "1"), "prod-report")
}

func TestCronJobWaitsForUpgradeHook(t *testing.T) {
	cron := "---\n{apiVersion: batch/v1, kind: CronJob, metadata: {name: cron, namespace: prod}, spec: {schedule: '@daily', " +
		"jobTemplate: {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: a}]}}}}}}\n"
	c := newCluster(t)
	for _, step := range [][2]string{{"1", "report: cron:"}, {"2", "report: cron:report"}} {
		if got := c.waits(hook("pre-upgrade", step[0]) + cron); got != step[1] {
			t.Errorf("release %s gives %s, want %s", step[0], got, step[1])
		}
	}
}
