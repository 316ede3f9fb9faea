package undo

import (
	"strings"
	"testing"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// migratedShop returns a shop that needs an API and a migration.
func migratedShop(apiTag, shopTag string, forwardOnly bool) Objects {
	api, migrate, shop := meta.New[v1.Service]("api"), meta.New[v1.Service]("migrate"), meta.New[v1.Service]("shop")
	api.Spec.Image, migrate.Spec.Image, shop.Spec.Image = "api:"+apiTag, "shop:"+shopTag, "shop:"+shopTag
	shop.Spec.DependsOn = []v1.Dependency{{Service: "api"}, {Service: "migrate", Condition: v1.DependsCompleted}}
	shop.Spec.Update = &v1.Update{ForwardOnly: forwardOnly}
	return Index([]meta.Object{api, migrate, shop})
}

func TestMigrationIsLeftOutWithItsService(t *testing.T) {
	for _, forwardOnly := range []bool{false, true} {
		in := Input{
			Good:   migratedShop("1", "1", forwardOnly),
			Failed: migratedShop("2", "1", forwardOnly),
			Wanted: migratedShop("2", "2", forwardOnly),
			Faulty: []meta.Key{serviceKey("api")},
		}
		if plan, _ := LeaveOut(in); len(Diff(in.Good, plan.Objects)) > 0 {
			t.Errorf("forwardOnly %t: steps = %v, want all left out", forwardOnly, plan.Steps)
		}
	}
}

func TestTrialLeavesMigrationOfForwardOnlyService(t *testing.T) {
	for forwardOnly, want := range map[bool]string{false: "", true: "service/migrate service/shop"} {
		good, tried := migratedShop("1", "1", forwardOnly), migratedShop("2", "2", forwardOnly)
		plan := New(Input{Good: good, Failed: tried, Wanted: tried, Unconfirmed: true})
		if got := strings.Join(Diff(good, plan.Objects), " "); got != want {
			t.Errorf("forwardOnly %t: kept = %q, want %q", forwardOnly, got, want)
		}
	}
}

func TestLaterPasswordKeepsNoFault(t *testing.T) {
	site := func(image, own, other string) Objects {
		api, logins := meta.New[v1.Service]("api"), meta.New[v1.Secret]("logins")
		api.Spec.Image, api.Spec.Mounts = image, []v1.Mount{{Secret: "logins", Key: "api"}}
		logins.Spec.StringData.Values = map[string]string{"api": own, "till": other}
		return Index([]meta.Object{api, logins})
	}
	good := site("api:1", "right", "a")
	for name, c := range map[string]struct{ failed, wanted, want Objects }{
		"a wrong password": {site("api:1", "wrong", "a"), site("api:1", "wrong", "b"), site("api:1", "right", "b")},
		"a bad image":      {site("api:2", "right", "b"), site("api:2", "right", "c"), site("api:1", "right", "c")},
	} {
		plan := New(Input{Good: good, Failed: c.failed, Wanted: c.wanted, Faulty: []meta.Key{serviceKey("api")}})
		if wrong := Diff(c.want, plan.Objects); len(wrong) > 0 {
			t.Errorf("%s: wrong version of %v; steps: %v", name, wrong, plan.Steps)
		}
	}
}
