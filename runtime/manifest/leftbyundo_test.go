package manifest

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestLeftByUndo(t *testing.T) {
	service := func(network string, replicas int) *v1.Service {
		s := meta.New[v1.Service]("web")
		s.Spec.Image, s.Spec.Networks, s.Spec.Replicas = "web:"+network, []string{network}, &replicas
		return s
	}
	// history numbers the revisions from 1. A nil service stands for a revision without settings.
	history := func(lastCause string, services ...*v1.Service) (all []*v1.Revision) {
		for i, s := range services {
			r := &v1.Revision{Spec: v1.RevisionSpec{Number: int64(i + 1)}}
			if s != nil {
				v1.RecordSettings(r, s)
			}
			all = append([]*v1.Revision{r}, all...)
		}
		all[0].Spec.Cause = lastCause
		return all
	}
	const image, both = "ann: spec.image a -> b", `ann: spec.image a -> b, spec.networks ["a"] -> ["b"]`
	const networks = `spec.networks ["a"] -> ["b"]`
	a, b := service("a", 1), service("b", 1)
	for name, c := range map[string]struct {
		now        *v1.Service
		all        []*v1.Revision
		last, want string
	}{
		"nothing":          {a, history(image, nil, a), image, ""},
		"two changes":      {service("b", 2), history(image, nil, a), "ann: spec.replicas 1 -> 2", `spec.networks ["a"] -> ["b"]|spec.replicas 1 -> 2`},
		"with the image":   {b, history(both, a, b), both, `spec.networks ["a"] -> ["b"]`},
		"there and back":   {a, history(both, a, b), "", `spec.networks ["b"] -> ["a"]`},
		"before the goal":  {b, history(image, a, b, b), image, ""},
		"first revision":   {b, history(both, nil, b), both, networks},
		"earlier release":  {b, history(image, nil, nil), "ann: spec.networks removed", "spec.networks removed"},
		"only its image":   {b, history(image, nil, nil), image, ""},
		"described twice":  {b, history(both, nil, nil), both, networks},
		"uncounted fields": {b, history(image+", and 3 more fields", nil, b), "", ""},
		"made again":       {b, history(image, b, b), "ann: " + networks, networks},
		"changed again":    {a, history(both, nil, nil), `ann: spec.networks ["b"] -> ["a"]`, `spec.networks ["b"] -> ["a"]`},
		"among others": {b, history(`ann: metadata.labels.x removed, undo requested, spec.aliases set to ["a", "b"], spec.image a -> b`, nil, b),
			"", `metadata.labels.x removed|spec.aliases set to ["a", "b"]`},
	} {
		last := &v1.Event{Status: v1.EventStatus{Message: c.last}}
		if got := strings.Join(LeftByUndo(c.now, c.all, c.all[1], last), "|"); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, c.want)
		}
	}
}

func TestCheckUndo(t *testing.T) {
	const image = "ann: spec.image a -> b"
	same, scale := func(*v1.Service) {}, func(s *v1.Service) { s.Spec.Replicas = new(0) }
	rewire := func(s *v1.Service) { s.Spec.Networks = []string{"shpo"} }
	for name, c := range map[string]struct {
		cause      string
		since      func(*v1.Service)
		isBad      bool
		refusedFor string
	}{
		"only the template":           {cause: image, since: same},
		"a network afterwards":        {cause: image, since: rewire, refusedFor: "spec.networks"},
		"a network after a bad image": {cause: image, since: rewire, isBad: true, refusedFor: "spec.networks"},
		"replicas afterwards":         {cause: image, since: scale, refusedFor: "spec.replicas"},
		"replicas after a bad image":  {cause: image, since: scale, isBad: true},
		"a port with the image":       {cause: image + ", spec.ports[0].port 80 -> 8", since: same, refusedFor: "spec.ports"},
		"a migration with the image":  {cause: "ann: spec.dependsOn[0].job m7 -> m8, spec.image a -> b", since: same},
		"a label with the image":      {cause: "ann: metadata.labels.version 1 -> 2, spec.image a -> b", since: same},
	} {
		s := meta.New[v1.Service]("web")
		first := &v1.Revision{Spec: v1.RevisionSpec{Number: 1}}
		v1.RecordSettings(first, s)
		s.Spec.Aliases = []string{"www"} // a good change in the time of the first revision
		second := &v1.Revision{Spec: v1.RevisionSpec{Number: 2, Cause: c.cause}, Status: v1.RevisionStatus{Good: !c.isBad}}
		v1.RecordSettings(second, s)
		c.since(s)
		err := CheckUndo(s, []*v1.Revision{second, first}, first, nil)
		if (err != nil) != (c.refusedFor != "") || err != nil && !strings.Contains(err.Error(), c.refusedFor) {
			t.Errorf("%s: error = %v, want a refusal for %q", name, err, c.refusedFor)
		}
	}
}

// A revision for a changed Secret leaves the event about an earlier change of the service as it is.
func TestUndoLeavesOutAnOlderChange(t *testing.T) {
	s := meta.New[v1.Service]("web")
	last := &v1.Event{Status: v1.EventStatus{Message: "ann: spec.networks removed", Last: time.Unix(1, 0)}}
	var all []*v1.Revision
	for _, n := range []int64{3, 2} {
		r := &v1.Revision{Spec: v1.RevisionSpec{Number: n, Cause: "secret/db was changed"}}
		v1.RecordSettings(r, s)
		r.Metadata.Created = time.Unix(n, 0)
		all = append(all, r)
	}
	if got := LeftByUndo(s, all, all[1], last); len(got) > 0 {
		t.Errorf("left = %q, want nothing", got)
	}
}

// A field of a service that an undo neither restores nor warns of would stay unnoticed.
func TestEachFieldIsRestoredOrNamed(t *testing.T) {
	for field := range reflect.TypeFor[v1.ServiceSpec]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if !field.Anonymous && len(settingsNamedIn("ann: spec."+name+" changed")) != 1 {
			t.Errorf("spec.%s counts as a field of the template", name)
		}
	}
	s := meta.New[v1.Service]("web")
	s.Spec.Image, s.Spec.Args, s.Spec.Aliases, s.Metadata.Labels = "web:1", []string{"-v"}, []string{"www"}, map[string]string{"a": "b"}
	want := map[string]string{"spec.aliases": `["www"]`, "metadata.labels": `{"a":"b"}`}
	if got := v1.RevisionSettings(s); !reflect.DeepEqual(got, want) {
		t.Errorf("settings = %v, want %v", got, want)
	}
}
