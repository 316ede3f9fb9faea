package boundary

import (
	"slices"
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

const anna = `User anna {role: project-operator, project: shop, key: "0000000000000000000000000000000000000000000000000000000000000001"}`

func (s site) isConfined(kind, name string) bool {
	s.Helper()
	o := s.get(kind, name)
	has := slices.Contains(v1.TemplateOf(o).Capabilities.Drop, "NET_RAW")
	if svc, ok := o.(*v1.Service); has != projects.IsConfined(o) || ok && has != slices.Equal(svc.Spec.Networks, []string{"shop-default"}) {
		s.Errorf("%s is confined in part: %+v", o.Key(), o)
	}
	return has
}

// annotate lists the project shop in an annotation of an object.
func (s site) annotate(kind, name, annotation string) {
	s.Helper()
	o := s.get(kind, name).Clone()
	o.Meta().Annotate(annotation, "shop")
	_, err := Confiner{s.admin}.Commit(s.Context(), store.UpdateOp(o))
	must(s.T, err)
}

func TestConfinementCutsNothingUnasked(t *testing.T) {
	const db, web = "\nshop:Service shop-db {image: a}", "shop:Service shop-web {image: a}"
	for stored, want := range map[string]string{
		db + "\nService till {image: a}":                                            `add "default" to spec.grants.networks of project/shop`,
		db + "\nshop:Service shop-api {image: a, networks: [default]}":              "meets service/shop-api",
		db + "\nshop:Job shop-import {image: a}":                                    "wait until that job has ended",
		"\nshop:Service shop-db {image: a, networks: [shop-floor], aliases: [sql]}": "lose the name sql, by which service/central",

		db + "\nshop:Service shop-api {image: a, aliases: [api]}":                                       "",
		db + "\nService till {image: a, hostNetwork: true}":                                             "",
		db + "\nService till {image: a, networks: [default, shop-default]}":                             "",
		"\nshop:Service shop-db {image: a, networks: [shop-default, default]}\nService till {image: a}": "",
	} {
		for users, write := range map[string]string{"": anna, anna: web} { // an invitation, and a deployment after an upgrade
			s := newSite(t, strings.TrimSpace(users+stored))
			if want != "" {
				s.refuses(s.put(Confiner{s.admin}, write), want)
				s.annotate("Service", "shop-db", projects.AnnotationConfines)
			}
			must(t, s.put(Confiner{s.admin}, write))
		}
	}
}

func TestNoNewWorkloadOnlyLooksLikeATeams(t *testing.T) {
	s := newSite(t, anna+"\nService shop-old {image: a}")
	s.refuses(s.put(Confiner{s.admin}, "Service shop-tool {image: a}"), "--set shop")
	for _, text := range []string{"Service shop-old {image: b}", "Service shopping {image: a}", "shop:Service shop-tool {image: a}"} {
		must(t, s.put(Confiner{s.admin}, text))
	}
}

func TestPlanShowsWhatElseItConfines(t *testing.T) {
	s := newSite(t, anna+"\nshop:Service shop-db {image: db}\nService till {image: a}")
	s.annotate("Cluster", v1.ClusterName, projects.AnnotationTeams)
	compare := func() (manifest.Plan, error) {
		return manifest.Compare(t.Context(), s.admin, parse(t, "Service shop-web {image: web}"), manifest.Options{Set: "shop", Check: true})
	}
	_, err := compare()
	s.refuses(err, "service/shop-db would leave the network default, where it meets service/till")
	s.annotate("Service", "shop-db", projects.AnnotationConfines)
	plan, err := compare()
	must(t, err)
	namesIt := func(f manifest.Finding) bool {
		return f.Reason == manifest.ProjectConfined && strings.Contains(f.Message, "service/shop-db")
	}
	if !slices.ContainsFunc(plan.Findings, namesIt) {
		t.Errorf("findings: %v", plan.Findings)
	}
}

func TestAdminsWorkloadsAreConfined(t *testing.T) {
	s := newSite(t, anna+"\nshop:Service shop-old {image: a}\nshop:Job shop-done {image: a, networks: [shop-batch]}")
	admin := Confiner{s.admin}
	must(t, s.put(admin, `
shop:Service shop-web {image: a}
shop:Job shop-job {image: a}
shop:CronJob shop-cron {schedule: "@daily", jobTemplate: {image: a}}
Service shop-old {image: a, replicas: 2}
Job shop-done {image: a, networks: [shop-batch]}
blog:Service blog-new {image: a}`))
	for key, want := range map[[2]string]bool{
		{"Service", "shop-web"}: true, {"Job", "shop-job"}: true, {"CronJob", "shop-cron"}: true,
		{"Service", "shop-old"}: false, {"Job", "shop-done"}: false, {"Service", "blog-new"}: false,
	} {
		if s.isConfined(key[0], key[1]) != want {
			t.Errorf("%v: confined = %v", key, !want)
		}
	}
	must(t, s.put(admin, "Service shop-old {image: b}\nService shop-web {image: a} & annotations: {warren.io/limited: ''}\nshop:Service blog-new {image: a}"))
	for _, name := range []string{"shop-old", "shop-web", "blog-new"} {
		if !s.isConfined("Service", name) {
			t.Errorf("%s is not confined", name)
		}
	}
}

func TestPlanOfAnAdminIsWhatIsStored(t *testing.T) {
	s := newSite(t, anna+"\nService shop-db {image: db} & labels: {warren.io/set: shop}, annotations: {warren.io/project: shop}")
	s.annotate("Cluster", v1.ClusterName, projects.AnnotationTeams)
	compare := func(text string) manifest.Plan {
		plan, err := manifest.Compare(t.Context(), Confiner{s.admin}, parse(t, text), manifest.Options{Set: "shop"})
		must(t, err)
		return plan
	}
	const db, web = "Service shop-db {image: db}", "\nService shop-web {image: web, aliases: [www]}"
	if !compare(db).IsEmpty() {
		t.Error("the files that run already change something")
	}
	plan := compare(db + web)
	_, err := plan.Commit(t.Context(), Confiner{s.admin})
	must(t, err)
	for _, step := range plan.Steps {
		if stored := s.get("Service", step.Key.Name); meta.SpecChanged(stored, step.To) || !s.isConfined("Service", step.Key.Name) {
			t.Errorf("planned %+v, stored %+v", step.To, stored)
		}
	}
	if !compare(db + web).IsEmpty() {
		t.Error("the same files change something again")
	}
}
