package boundary

import (
	"testing"
	"time"

	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/store"
)

const (
	smallShop = "Project shop {limits: {memory: 64Mi}}\nSecret smtp {}\n"
	limited   = ", resources: {limits: {memory: 32Mi}}}"
)

func (s site) hasBounds(name, want string) {
	s.Helper()
	if got := s.get("Service", name).Meta().Annotations[v1.AnnotationBounds]; got != want {
		s.Errorf("%s has the record %s, want %s", name, got, want)
	}
}

// api is the store of an admin at the API.
func (s site) api() store.Store {
	return store.Admit(Recorder{Bounds{Store: s.raw, Refuses: true, Tracker: &Tracker{Store: s.raw}}}, v1.Kinds, time.Now)
}

func TestTheLimitsBindAnAdmin(t *testing.T) {
	s := newSite(t, smallShop)
	for spec, want := range map[string]string{
		"{image: a, env: [{name: A, secret: smtp, key: a}]" + limited: `add "smtp" to spec.grants.secrets of project/shop`,
		"{image: a, privileged: true" + limited:                       `add "Privileged" to spec.grants.allow`,
		"{image: a, networks: [blog-default]" + limited:               `add "blog-default" to spec.grants.networks`,
		"{image: registry.example/a" + limited:                        `add "registry.example/a" to spec.grants.images`,
		"{image: a, replicas: 3" + limited:                            "raise spec.limits.memory of project/shop",
		"{image: a}":                                                  "resources.limits.memory: is required",
	} {
		s.refuses(s.put(s.api(), "shop:Service shop-web "+spec), want)
		must(t, s.put(s.api(), "wiki:Service wiki-web "+spec)) // a stack that nobody has limited
		s.hasBounds("wiki-web", "")
	}
	must(t, s.put(s.api(), "Project shop {grants: {allow: [Privileged]}}\nshop:Service shop-web {image: a, privileged: true}"))

	must(t, s.put(s.api(), "Project shop {}"))
	must(t, s.put(s.api(), "shop:Service shop-web {image: a, privileged: true, replicas: 0}"))
	s.refuses(s.put(s.api(), "shop:Service shop-web {image: b, privileged: true}"), "spec.grants.allow")
}

func TestAnExemptionOnlyShrinks(t *testing.T) {
	const secret = "{image: b, env: [{name: A, secret: smtp, key: a}]"
	s := newSite(t, smallShop+"shop:Service shop-web {image: a, privileged: true, env: [{name: A, secret: smtp, key: a}]}")
	must(t, s.put(s.api(), "Service shop-web "+secret+", privileged: true}"))
	s.hasBounds("shop-web", `{"exempt":["allow=Privileged","limits=memory","secrets=smtp"]}`)
	s.refuses(s.put(s.api(), "Service shop-web "+secret+", hostNetwork: true}"), "HostNetwork")
	must(t, s.put(s.api(), "Service shop-web "+secret+limited))
	s.hasBounds("shop-web", `{"exempt":["secrets=smtp"]}`)

	const forged = ` & annotations: {warren.io/bounds: '{"exempt":["allow=Privileged"]}'}`
	s.refuses(s.put(s.api(), "Service shop-web {image: a, privileged: true"+limited+forged), "Privileged")
	must(t, s.put(s.shop, "Service shop-web {image: a"+limited))
	s.hasBounds("shop-web", "{}")
}

func TestRunningJobsCountAfterTheirCronJobShrinks(t *testing.T) {
	const cronJob = `CronJob shop-report {schedule: "@daily", concurrencyPolicy: Forbid, jobTemplate: {image: a, resources: {limits: {memory: `
	s := newSite(t, smallShop+"shop:"+cronJob+"64Mi}}}}\n"+
		"Job shop-report-1 {image: a, resources: {limits: {memory: 64Mi}}} & owner: {kind: CronJob, name: shop-report}")
	must(t, s.put(s.shop, cronJob+"16Mi}}}}"))
	s.refuses(s.put(s.shop, "Service shop-web {image: a"+limited), "96Mi of memory")
}
