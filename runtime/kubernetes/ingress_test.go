package kubernetes_test

import (
	"fmt"
	"strings"
	"testing"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/kubernetes"
)

func ingress(namespace, annotations, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: door, namespace: %s, annotations: {%s}}, spec: {%s}}\n",
		namespace, annotations, spec)
}

func rules(path, service, port string) string {
	return fmt.Sprintf("rules: [{host: a.example.org, http: {paths: [{%s backend: {service: {name: %s, port: {%s}}}}]}}],", path, service, port)
}

func TestIngress(t *testing.T) {
	app := web("", "") + frontend("web", "ports: [{name: http, port: 80}]") +
		frontend("rpc", "ports: [{name: grpc, port: 90, appProtocol: kubernetes.io/h2c}]")
	usual, tls := rules("", "web", "number: 80"), "tls: [{hosts: [a.example.org], secretName: cert}],"
	with := func(annotations, spec string) string { return app + ingress("default", annotations, spec) }
	const nginx, traefik = "nginx.ingress.kubernetes.io/", "traefik.ingress.kubernetes.io/"
	check(t, []conversion{
		{with("", rules("path: /api/, pathType: Prefix,", "web", "name: http")), "kept", "rules:[{host:a.example.org,path:/api,service:web,port:80}]"},
		{with("", rules("path: /a/, pathType: Exact,", "rpc", "name: grpc")), "kept", "path:/a/,pathType:Exact,service:web,port:90,protocol:H2C}"},
		{with("", "defaultBackend: {service: {name: web, port: {number: 80}}}"), "kept", "rules:[{service:web,port:80}]"},
		{with("", "backend: {serviceName: web, servicePort: http}"), "kept", "rules:[{service:web,port:80}]"},
		{with("", rules("", "web", "number: 81")), "refused", "Service/web has no port 81"},
		{with("", rules("", "other", "name: http")), "refused", "write the number"},
		{with("", rules(`path: "/api(/|$)(.*)", pathType: ImplementationSpecific,`, "web", "number: 80")), "refused", "looks like a pattern"},
		{with("", "rules: [{http: {paths: [{path: /}]}}]"), "refused", "needs the name and the port"},
		{with("", "defaultBackend: {resource: {name: bucket}}"), "refused", "resource: has no equivalent"},
		{with("", usual+"ingressClassName: nginx"), "warned", "all nodes serve it"},
		{with("", usual+"ingressClassName: nginx-internal"), "refused", "with restricted access"},
		{with("kubernetes.io/ingress.class: tailscale", usual), "refused", "with restricted access"},
		{ingress("prod", "", usual+tls), "kept", "service:prod-web,port:80}],tls:[{hosts:[a.example.org],secret:prod-cert}]"},
		{with("", usual+"tls: [{hosts: [a.example.org]}]"), "refused", "has no secretName"},
		{with("cert-manager.io/cluster-issuer: le", usual+tls), "refused", "warren.io/issuer: ACME"},
		{with("cert-manager.io/cluster-issuer: le, warren.io/issuer: ACME", usual+tls), "kept", "tls:[{hosts:[a.example.org],issuer:ACME}]"},
		{with(nginx+"ssl-redirect: 'false'", usual+tls), "kept", "allowHTTP:true"},
		{with(nginx+"backend-protocol: GRPC", usual), "kept", "protocol:H2C"},
		{with(nginx+"backend-protocol: HTTPS", usual), "kept", "protocol:HTTPS"},
		{strings.Replace(with("", usual), "kind: Service, metadata: {",
			"kind: Service, metadata: {annotations: {"+traefik+"service.serversscheme: https}, ", 1),
			"kept", "protocol:HTTPS"},
		{with(nginx+"backend-protocol: GRPCS", usual), "kept", "protocol:HTTPS"},
		{with(nginx+"proxy-body-size: 8m", usual), "warned", "fixed limits"},
		{with(traefik+"router.entrypoints: websecure", usual+tls), "kept", "secret:cert"},
		{with(traefik+"router.entrypoints: websecure", usual), "refused", "HTTPS only"},
		{with(nginx+"force-ssl-redirect: 'True'", usual), "refused", "HTTPS only"},
		{with(traefik+"router.tls: '1'", usual), "refused", "HTTPS only"},
		{with(traefik+"router.tls: 'False'", usual), "kept", "service:web"},
		{with("warren.io/issuer: ACME", usual), "refused", "spec.tls is missing"},
		{with(traefik+"router.entrypoints: lan", usual), "refused", "except for web"},
		{with("kubectl.kubernetes.io/last-applied-configuration: x", usual), "kept", "service:web"},
	})
	for _, name := range []string{nginx + "auth-type", nginx + "auth-secret", nginx + "denylist-source-range", nginx + "auth-tls-secret",
		nginx + "satisfy", traefik + "router.middlewares", traefik + "router.tls.options", "konghq.com/plugins", "anything"} {
		check(t, []conversion{{with(name+": x", usual), "refused", "could be open to everybody"}})
	}
}

func TestSchemeOfTraefikWithoutEffect(t *testing.T) {
	const scheme = "traefik.ingress.kubernetes.io/service.serversscheme"
	app := web("", "") + strings.Replace(frontend("web", "ports: [{port: 80}]"), "metadata: {", "metadata: {annotations: {"+scheme+": https}, ", 1)
	usual := rules("", "web", "number: 80")
	for _, door := range []string{"", ingress("default", "", usual+"ingressClassName: nginx"),
		ingress("default", "kubernetes.io/ingress.class: nginx", usual)} {
		check(t, []conversion{{app + door, "warned", "have no effect here: " + scheme}})
		if got := outcome(t, app+door); strings.Contains(got, "protocol:HTTPS") {
			t.Errorf("%s\ngives %s", door, got)
		}
	}
}

func job(kind, namespace, spec, pod string) string {
	spec += " template: {metadata: {labels: {app: web}}, spec: {" + pod + " containers: [{name: c, image: 'hello:1'}]}}"
	if kind == "CronJob" {
		spec = "schedule: '30 2 * * *', timeZone: Europe/Berlin, concurrencyPolicy: Forbid, failedJobsHistoryLimit: 0, jobTemplate: {spec: {" + spec + "}}"
	}
	return fmt.Sprintf("---\n{apiVersion: batch/v1, kind: %s, metadata: {name: report, namespace: %s}, spec: {%s}}\n", kind, namespace, spec)
}

func TestJobs(t *testing.T) {
	const never = "restartPolicy: Never,"
	hooked := func(annotation string) string {
		return strings.Replace(job("Job", "default", "", never), "name: report,", "name: report, annotations: {"+annotation+"},", 1)
	}
	check(t, []conversion{
		{hooked("helm.sh/hook: 'post-install, post-upgrade'"), "kept", "kind:Job"},
		{hooked("helm.sh/hook: pre-delete"), "warned", "is left out"},
		{hooked("argocd.argoproj.io/hook: Skip"), "refused", "would run at once"},
		{job("Job", "default", "completions: 4, parallelism: 2, backoffLimit: 0, activeDeadlineSeconds: 60,", never), "kept",
			"completions:4,parallelism:2,backoffLimit:0,activeDeadlineSeconds:60"},
		{job("Job", "prod", "", never+"nodeSelector: {zone: a},"), "kept", "constraints:[node.labels.zone == a]"},
		{job("Job", "default", "parallelism: 3,", never), "kept", "labels:{app:web},parallelism:3"},
		{job("CronJob", "default", "", never+"nodeName: till,"), "kept", "node:till"},
		{strings.NewReplacer("'30", "'CRON_TZ=Asia/Tokyo 30", "timeZone: Europe/Berlin,", "").Replace(job("CronJob", "default", "", never)), "kept",
			"schedule:30 2 * * *,timeZone:Asia/Tokyo"},
		{job("Job", "default", "completionMode: Indexed,", never), "refused", "except for NonIndexed"},
		{job("Job", "default", "podFailurePolicy: {rules: [{action: Ignore}]},", never), "refused", "podFailurePolicy"},
		{strings.Replace(job("Job", "default", "", never), "[{name: c", "[{name: b, image: a}, {name: c", 1), "refused", "would be stopped"},
		{job("Job", "default", "", never) + web("", "") + frontend("web", "ports: [{port: 80}]"), "kept", "ports:[{port:80}]"},
		{job("CronJob", "prod", "", "restartPolicy: OnFailure,"), "kept", "schedule:30 2 * * *,timeZone:Europe/Berlin,concurrencyPolicy:Forbid"},
		{job("CronJob", "prod", "", "restartPolicy: OnFailure,"), "kept", "failedJobsHistoryLimit:0"},
	})
	if !kubernetes.Detect([]byte(job("CronJob", "prod", "", never))) {
		t.Error("a CronJob is not taken for a workload")
	}
}

// Routes and jobs follow what has a name without its namespace. Otherwise a backup job would find an empty volume.
func TestIngressAndJobsFollowKeptNames(t *testing.T) {
	const mount = "volumes: [{name: v, persistentVolumeClaim: {claimName: data}}],"
	app := object("PersistentVolumeClaim", "prod", "data", "") +
		workload("Deployment", "prod", "web", "", mount, "volumeMounts: [{name: v, mountPath: /v}],") +
		object("Service", "prod", "web", "spec: {selector: {app: web}, ports: [{port: 80}]}") +
		object("Service", "prod", "www", "spec: {selector: {app: web}, ports: [{port: 80}]}")
	more := ingress("prod", "", rules("", "www", "number: 80")) + strings.Replace(job("CronJob", "prod", "", "restartPolicy: Never,"+mount),
		"name: c,", "name: c, volumeMounts: [{name: v, mountPath: /v}],", 1)
	c := newCluster(t)
	c.applyEarlier(app)
	c.mark("Service", "web", "prod")
	for _, text := range []string{app + more, more} { // with the Services, and by themselves
		objects, _, err := convert(text)
		if err == nil {
			objects, _, err = kubernetes.KeepNames(t.Context(), c.Store, objects)
		}
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, o := range objects {
			switch o := o.(type) {
			case *v1.Ingress:
				got = append(got, o.Spec.Rules[0].Service)
			case *v1.CronJob:
				got = append(got, o.Spec.JobTemplate.Mounts[0].Volume)
			}
		}
		if strings.Join(got, " ") != "data web" {
			t.Errorf("they refer to %v", got)
		}
		c.write(objects)
	}
}
