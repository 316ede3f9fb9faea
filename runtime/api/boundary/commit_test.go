package boundary

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

func web(fields string) string { return "Service shop-web {image: nginx, " + fields + "}" }

// TestARefusalNamesTheGrant gives the grant that each refusal names, which must then be enough.
func TestARefusalNamesTheGrant(t *testing.T) {
	advice := regexp.MustCompile(`add (".*") to spec.grants.(\w+) of project/shop`)
	for object, grant := range map[string]string{
		web("env: [{name: A, secret: blog-password, key: password}]"):                       "secrets",
		web("envFrom: [{secret: shop-eu-password}]"):                                        "secrets",
		web("imageCredentials: blog-password"):                                              "secrets",
		web("sidecars: [{name: s, image: a, mounts: [{path: /a, config: blog-settings}]}]"): "configs",
		web("mounts: [{path: /a, volume: blog-data}]"):                                      "volumes",
		web("mounts: [{path: /a, volume: blog-next}]"):                                      "volumes",
		web("mounts: [{path: /a, hostPath: /srv}]"):                                         "hostPaths",
		web("dependsOn: [{job: blog-migrate}]"):                                             "services",
		web("networkOf: blog-web"):                                                          "namespaces",
		web("networks: [blog-default]"):                                                     "networks",
		web("networks: [default]"):                                                          "networks",
		web("networks: [shop-floor]"):                                                       "networks",
		web("ports: [{port: 22, publish: Cluster}]"):                                        "ports",
		web("nodePorts: [{targetPort: 1, hostPort: 7069, count: 2}]"):                       "ports",
		web("devices: [{class: serial}]"):                                                   "devices",
		web("capabilities: {add: [NET_RAW]}"):                                               "capabilities",
		web("privileged: true"):                                                             "allow",
		web("hostNetwork: true"):                                                            "allow",
		web("priority: 1"):                                                                  "allow",
		web("eviction: Never"):                                                              "allow",
		web("ulimits: {rtprio: 99}"):                                                        "allow",
		"Service shop-web {image: 'central:latest'}":                                        "images",
		"Service shop-web {image: 'corp/private:2'}":                                        "images",
		"Service shop-web {image: registry.example/a}":                                      "images",
		"Service web {image: nginx}":                                                        "names",
		"Volume shop-nas {driver: NFS, source: 'nas:/blog'}":                                "shares",
		"CronJob shop-c {schedule: '@daily', jobTemplate: {image: a, hostPID: true}}":       "allow",
		"Ingress shop {rules: [{host: a.example, service: blog-web, port: 80}]}":            "services",
		"Ingress shop {rules: [{host: blog.example.org, path: /a, service: shop-web}]}":     "hosts",
		"Ingress shop {rules: [{host: a.blog.example, service: shop-web}]}":                 "hosts",
		"Ingress shop {rules: [{host: '*.example', service: shop-web}]}":                    "hosts",
		"Ingress shop {rules: [{service: shop-web}]}":                                       "hosts",
	} {
		t.Run(object, func(t *testing.T) {
			s := newSite(t, "")
			err := s.put(s.shop, object)
			named := advice.FindStringSubmatch(fmt.Sprint(err))
			if !errors.Is(err, store.ErrForbidden) || named == nil || named[2] != grant {
				t.Fatalf("got %v, want a refusal that names the grant %s", err, grant)
			}
			must(t, s.put(s.admin, fmt.Sprintf("Project shop {grants: {%s: [%s]}}", grant, named[1])))
			must(t, s.put(s.shop, object))
			must(t, s.put(s.admin, "Project shop {}"))
			if grant != "names" { // a name is checked when it is given
				s.refuses(s.put(s.shop, object), "spec.grants."+grant)
			}
		})
	}
}

func TestRefusalSuggestsTheProjectsOwnName(t *testing.T) {
	s := newSite(t, "")
	must(t, s.put(s.shop, "Service shop-front {image: nginx}"))
	for name, want := range map[string]bool{"front": true, "back": false} {
		text := fmt.Sprint(s.put(s.shop, "Ingress shop {rules: [{host: a.example, service: "+name+", port: 80}]}"))
		first, _, hasGrant := strings.Cut(text, "try: ask an administrator")
		if !hasGrant || strings.Contains(first, "try: write shop-"+name) != want {
			t.Errorf("%s: %s", name, text)
		}
	}
}

func TestHostOfThePageHasNoGrant(t *testing.T) {
	s := newSite(t, "")
	must(t, s.put(s.admin, "Ingress ui {rules: [{host: warren.example, ui: {}}], tls: [{issuer: Internal}]}"))
	err := s.put(s.shop, "Ingress shop {rules: [{host: warren.example, service: shop-web, port: 80}]}")
	s.refuses(err, "warren.example is taken; choose another one")
	if strings.Contains(fmt.Sprint(err), "grants") {
		t.Error(err)
	}
}

func TestNoGrantHelps(t *testing.T) {
	for object, want := range map[string]string{
		"Service blog-web {image: nginx}":                                   "is taken",
		"Service central {image: nginx}":                                    "is taken",
		"Service shop-eu-web {image: nginx}":                                "is taken",
		"Config shop-awaited {}":                                            "is taken",
		web("ports: [{port: 8080, publish: Host}]"):                         "TCP port 8080 of the nodes is taken",
		web("nodePorts: [{targetPort: 1, hostPort: 8990, count: 12}]"):      "port 9000 of the nodes is taken",
		web("dns: {forwarders: [10.0.1.7]}"):                                "is in the cluster",
		web("aliases: [www]"):                                               "is taken",
		"blog:Service shop-web {image: nginx}":                              "you are limited to the project shop",
		web("") + " & labels: {warren.io/set: blog}":                        "not named after the project",
		web("") + " & annotations: {warren.io/hostnames: a}":                "only Warren sets it",
		web("") + " & annotations: {kubernetes.warren.io/origin: blog/A/b}": "another namespace",
		"Volume shop-data {node: n1, adopt: blog-old-17}":                   "no data of the project",
		"Volume shop-data {slotOf: blog-data}":                              "has no volume",
		"VolumeOperation shop-op {volume: blog-data, type: Backup}":         "has no volume",
		"Job shop-debug {image: a, debug: {node: n1, task: blog-web-1-1}}":  "names no task",
		"Job shop-debug {image: a, debug: {node: n1}}":                      "names no task",
		"Project shop {grants: {allow: [Privileged]}}":                      "cannot change this kind",
		"Node n1 {role: manager, unschedulable: true}":                      "cannot change this kind",
		"Trial shop {within: 1m}":                                           "cannot use this kind",
		"User anna {role: admin}":                                           "cannot use this kind",
	} {
		t.Run(object, func(t *testing.T) {
			s := newSite(t, "Project shop {grants: {names: ['*'], volumes: ['*'], services: ['*']}}")
			err := s.put(s.shop, object)
			s.refuses(err, want)
			if text := fmt.Sprint(err); !strings.Contains(object, "blog") && strings.Contains(text, "blog") {
				t.Errorf("the refusal names the other project: %s", text)
			}
		})
	}
}

func TestDefaultsStayWithinTheProject(t *testing.T) {
	s := newSite(t, "")
	file := web("aliases: [db], sidecars: [{name: s, image: a, capabilities: {add: [CHOWN]}}]")
	must(t, s.put(s.shop, file))
	spec := s.get("Service", "shop-web").(*v1.Service).Spec
	got := fmt.Sprint(spec.Networks, spec.Aliases, spec.DNS.Searches, spec.Capabilities.Drop, spec.Sidecars[0].Capabilities.Drop)
	if want := "[shop-default] [db.shop] [shop.warren] [NET_RAW] [NET_RAW]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, who := range []store.Store{s.shop, s.admin} {
		plan, err := manifest.Apply(t.Context(), who, parse(t, file), manifest.Options{})
		if must(t, err); plan.Steps[0].Action != manifest.Unchanged {
			t.Errorf("the same file changes %v", plan.Steps[0].Fields)
		}
	}
}

func TestAnAdminsServiceGivesNoWayOut(t *testing.T) {
	s := newSite(t, `shop:Config shop-script {}
shop:Config shop-page {}
shop:Service shop-agent {image: a, privileged: true, mounts: [{path: /a, config: shop-script}, {path: /b, volume: shop-bin}]}
shop:Service shop-web {image: a, mounts: [{path: /a, config: shop-page}]}`)
	s.refuses(s.put(s.shop, "Config shop-script {data: {a: b}}"), "Service/shop-agent: spec.privileged")
	s.refuses(s.put(s.shop, "Service shop-tool {image: a, pidOf: shop-agent}"), "spec.grants.namespaces")
	s.refuses(s.put(s.shop, "Service shop-tool {image: a, mounts: [{path: /b, volume: shop-bin}]}"), "Service/shop-agent: spec.privileged")
	taskOf := func(service string) *v1.Task {
		spec := s.get("Service", service).(*v1.Service).Spec
		task := meta.New[v1.Task](service + "-1-1")
		task.Spec = v1.TaskSpec{Service: service, TaskTemplate: spec.TaskTemplate, Networks: spec.Networks}
		return task
	}
	s.refuses(s.scope().CheckEnter(taskOf("shop-agent")), `add "Privileged" to spec.grants.allow`)
	s.refuses(s.scope().CheckEnter(taskOf("blog-web")), "is no task of the project shop")
	earlier := taskOf("shop-web")
	s.refuses(s.scope().CheckEnter(earlier), "warrenctl restart service/shop-web")

	must(t, s.put(s.shop, "Config shop-page {data: {a: b}}"))
	must(t, s.scope().CheckEnter(taskOf("shop-web"))) // the write has completed the service that reads the Config
	s.refuses(s.scope().CheckEnter(earlier), "more rights than the project has")
}

func TestCeiling(t *testing.T) {
	sized := func(replicas int, memory string) string {
		return web(fmt.Sprintf("replicas: %d, resources: {limits: {memory: %s}}", replicas, memory))
	}
	s := newSite(t, "Project shop {limits: {memory: 512Mi}}")
	s.refuses(s.put(s.shop, web("")), "spec.resources.limits.memory: is required")
	s.refuses(s.put(s.shop, web("resources: {limits: {memory: 64Mi}}, sidecars: [{name: s, image: a}]")), "is required")
	must(t, s.put(s.shop, sized(2, "256Mi")))
	s.refuses(s.put(s.shop, sized(3, "256Mi")), "768Mi of memory, and its ceiling is 512Mi")
	s.refuses(s.put(s.shop, "Job shop-job {image: a, resources: {limits: {memory: 8Mi}}}"), "raise spec.limits.memory")

	good := parse(t, "Revision shop-web-a {service: shop-web, number: 1, template: {resources: {limits: {memory: 256Mi}}}}")[0]
	good.(*v1.Revision).Status.Good = true
	_, err := s.raw.Commit(t.Context(), store.CreateOp(good))
	must(t, err)
	s.refuses(s.put(s.shop, sized(8, "64Mi")), "2Gi of memory") // which a rollback would give it

	must(t, s.put(s.admin, "Project shop {limits: {memory: 128Mi}}"))
	must(t, s.put(s.shop, sized(1, "256Mi"))) // still too much, but less
	s.refuses(s.put(s.shop, sized(2, "256Mi")), "ceiling")
}

func TestCeilingOfAGlobalService(t *testing.T) {
	global := func(memory string) string { return web("mode: Global, resources: {limits: {memory: " + memory + "}}") }
	s := newSite(t, "Project shop {limits: {memory: 512Mi}}\nNode n2 {}\nNode n3 {}")
	s.refuses(s.put(s.shop, global("256Mi")), "768Mi of memory")
	must(t, s.put(s.shop, global("128Mi")))
	s.refuses(s.put(s.shop, "Job shop-job {image: a, resources: {limits: {memory: 256Mi}}}"), "640Mi of memory")
	must(t, s.put(s.shop, web("mode: Global, replicas: 0, resources: {limits: {memory: 1Gi}}"))) // which runs no task
}

func TestTheRecordOutlastsWrites(t *testing.T) {
	s := newSite(t, "")
	compose := func(project string) string {
		return "Service shop-x {image: a, dns: {searches: [" + project + ".warren]}} & annotations: {compose.warren.io/mode: a}"
	}
	must(t, s.put(s.admin, compose("shop")))
	must(t, s.put(s.admin, compose("blog")+", labels: {warren.io/set: blog}"))
	stripped := s.get("Service", "shop-x").Clone()
	stripped.Meta().Annotations = nil
	_, err := s.admin.Commit(t.Context(), store.UpdateOp(stripped))
	if must(t, err); projects.Recorded(s.get("Service", "shop-x")) != "shop" {
		t.Errorf("the service has left its project: %v", s.get("Service", "shop-x").Meta())
	}
	s.refuses(s.put(s.shop, "blog:"+compose("shop")), "only an administrator moves")
	must(t, s.put(s.shop, compose("shop")))
	s.refuses(s.put(s.admin, compose("shop-eu")), "it belongs to the project shop")
}

func TestMessagesNameNoOthers(t *testing.T) {
	s := newSite(t, "shop:Service shop-web {image: a}")
	task := parse(t, "Task shop-web-1-1 {service: shop-web}")[0].(*v1.Task)
	task.Status.Message = "task shop-web-1-1 gave way to blog-web-1-1 of Service/central, a central service"
	task.Status.DisplacedBy = "central"
	seen := s.scope().Visible(task).(*v1.Task).Status
	want := "task shop-web-1-1 gave way to (outside your project) of Service (outside your project), a central service"
	if seen.Message != want || seen.DisplacedBy == "central" {
		t.Errorf("got %q by %q, want %q", seen.Message, seen.DisplacedBy, want)
	}
}

func TestWatchEndsWhenAnObjectMoves(t *testing.T) {
	s := newSite(t, "shop:Service shop-web {image: a}")
	all, rev, err := s.shop.List(t.Context())
	if must(t, err); !slices.ContainsFunc(all, func(o meta.Object) bool { return o.Key().Name == "shop-web" }) {
		t.Fatalf("the list lacks the service: %v", all)
	}
	changes := s.shop.Watch(t.Context(), rev)
	must(t, s.put(s.admin, "Config shop-other {}"))
	if b := <-changes; b.Err != nil || len(b.Changes) > 0 {
		t.Errorf("got %+v, want a commit without changes", b)
	}
	must(t, s.put(s.admin, "blog:Service shop-web {image: a}"))
	if b := <-changes; !errors.Is(b.Err, store.ErrCompacted) {
		t.Errorf("got %+v, want to list again", b)
	}
}

func TestPortsThatNodesUse(t *testing.T) {
	s := newSite(t, "Service resolver {image: a, hostNetwork: true, ports: [{port: 5353}]}")
	n := meta.CloneOf(s.get("Node", "n1").(*v1.Node))
	n.Status.Address, n.Status.Endpoints = "192.0.2.1:9443", []string{"[2001:db8::1]:51820"}
	n.Status.Ingress = &v1.NodeIngress{Ports: []int{8000}}
	_, err := s.raw.Commit(t.Context(), store.UpdateOp(n))
	must(t, err)
	publish := func(port string) error { return s.put(s.shop, web("ports: [{publish: Cluster, port: "+port+"}]")) }
	for _, port := range []string{"8000", "9443", "51820, protocol: UDP"} {
		s.refuses(publish(port), "spec.grants.ports")
	}
	s.refuses(publish("5353"), "is taken")
	must(t, publish("8000, protocol: UDP"))
}

func TestVolumesThatNoTemplateNames(t *testing.T) {
	s := newSite(t, `blog:Volume shop-db-1-data-0a {} & annotations: {warren.io/image-volume-of: shop-db}
blog:Volume shop-anonymous-2-0a {} & annotations: {warren.io/anonymous-volume-of: shop-anonymous}
shop:Service shop-agent {image: a, privileged: true, mounts: [{path: /a, volume: shop-scripts}]}
shop:Volume shop-scripts {perSlot: true}
shop:Volume shop-scripts-1 {slotOf: shop-scripts}
shop:Volume shop-agent-1-bin-0a {} & annotations: {warren.io/image-volume-of: shop-agent}`)
	s.refuses(s.put(s.shop, "Service shop-db {image: a}"), "is taken")
	s.refuses(s.put(s.shop, "Volume shop-anonymous {}"), "is taken")
	for _, name := range []string{"shop-scripts-1", "shop-agent-1-bin-0a"} {
		s.refuses(s.scope().CheckUsers(meta.Key{Kind: "Volume", Name: name}), "spec.privileged")
	}
}

func TestAnOperationTakesNoNameOfOthers(t *testing.T) {
	s := newSite(t, "shop:Volume data {}")
	s.refuses(s.put(s.shop, "VolumeOperation takeover-2-1 {volume: data, type: Backup}"), "does not begin with data-")
	must(t, s.put(s.shop, "VolumeOperation data-backup-a {volume: data, type: Backup}"))
}

func TestAGrantHasNoEarlierVersions(t *testing.T) {
	s := newSite(t, "Project shop {grants: {secrets: [blog-password]}}")
	restored := func(source string) error {
		return s.put(s.shop, web("envFrom: [{secret: blog-password}]")+" & annotations: {rollout.warren.io/restored: "+source+"=1/2}")
	}
	s.refuses(restored("Secret/blog-password"), "is no object of the project")
	must(t, restored("Config/shop-page"))
}

func TestCeilingOfAChangedRun(t *testing.T) {
	s := newSite(t, "Project shop {limits: {memory: 64Mi}}")
	must(t, s.put(s.shop, "CronJob shop-c {schedule: '@daily', concurrencyPolicy: Forbid, "+
		"jobTemplate: {image: a, completions: 9, resources: {limits: {memory: 64Mi}}}}"))
	cronJob := s.get("CronJob", "shop-c").(*v1.CronJob)
	run := v1.JobFromCronJob(cronJob, "shop-c-1")
	run.Metadata.Owner = meta.OwnerOf(cronJob)
	_, err := s.raw.Commit(t.Context(), store.CreateOp(run))
	must(t, err)
	change := func(do func(*v1.JobSpec)) error {
		run := meta.CloneOf(s.get("Job", "shop-c-1").(*v1.Job))
		do(&run.Spec)
		_, err := s.shop.Commit(t.Context(), store.UpdateOp(run))
		return err
	}
	must(t, change(func(j *v1.JobSpec) { j.Suspend = true }))
	s.refuses(change(func(j *v1.JobSpec) { j.Parallelism = new(9) }), "its ceiling is 64Mi")
}
