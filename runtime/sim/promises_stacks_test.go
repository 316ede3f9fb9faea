package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/api/boundary"
	"warren.io/warren/runtime/compose"
	"warren.io/warren/runtime/manifest"
	"warren.io/warren/runtime/policy/projects"
	"warren.io/warren/runtime/store"
)

const stacksStay = "removing a stack leaves the others"

// stackCauses are the commands of a team that runs one Compose file several times, beside the applications.
var stackCauses = []*cause{
	{"stack removed", nil, (*story).runStacks},
}

// stackFile has a volume whose name looks like a directory's, and a directory, which does not exist.
const stackFile = `
services:
  db: {image: "stack:1", volumes: ["dir_list:/data", "./absent:/state"], configs: [motd], container_name: store}
volumes: {dir_list: {}}
configs: {motd: {content: hello}}
`

// team is an operator who is limited to one project.
type team struct {
	*story
	name string
	// stacks have the objects that each stack still has to have.
	stacks map[string][]meta.Object
}

// runStacks has a new team deploy stacks whose names begin with each other's, and remove them one by one.
func (s *story) runStacks(*application) {
	t := &team{story: s, name: fmt.Sprint("blog", s.sent), stacks: map[string][]meta.Object{}}
	names := []string{t.name, t.name + "-prod", t.name + "-prod-eu"}
	s.rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	names = names[:2+s.rng.IntN(2)]
	for _, name := range names {
		t.up(name)
	}
	for _, name := range names {
		byName := s.chance(500)
		s.lasts("the stack "+name+" runs", s.upTo(3*time.Minute), func() { t.down(name, byName) })
	}
}

// must runs a command with the rights of the team.
func (t *team) must(run func(context.Context, store.Store) error) {
	isAccepted := t.command(func(ctx context.Context, to store.Store) error {
		return run(ctx, boundary.View{Inner: to, Tracker: &boundary.Tracker{Store: t.store}, Projects: []string{t.name}})
	})
	if !isAccepted {
		t.violated(stacksStay, "a command of the team %s is refused", t.name)
	}
}

func (t *team) up(stack string) {
	t.must(func(ctx context.Context, to store.Store) error {
		p, err := compose.Load(ctx, []manifest.Text{{Name: "compose.yaml", Data: []byte(stackFile)}}, compose.Options{Name: stack})
		if err != nil {
			return err
		}
		plan, err := manifest.Compare(ctx, to, p.Objects, manifest.Options{Set: stack, Projects: []string{stack}, Prune: true})
		if err == nil {
			t.stacks[stack] = p.Objects
			_, err = plan.Commit(ctx, to)
		}
		return err
	})
}

// down is compose down -v, with the files or by the name alone.
func (t *team) down(stack string, byName bool) {
	t.must(func(ctx context.Context, to store.Store) error {
		all, err := manifest.ListKinds(ctx, to, projects.Kinds...)
		if err != nil {
			return err
		}
		r := projects.Removal{Index: projects.NewIndex(all), Stack: stack}
		if !byName {
			r.Files, r.IsOrphan = t.stacks[stack], func(meta.Key) bool { return true }
		}
		keys := r.Objects()
		volumes, _ := r.Volumes()
		for _, v := range volumes {
			keys = append(keys, v.Key())
		}
		var ops []store.Op
		for _, key := range keys {
			ops = append(ops, store.Op{Verb: store.Delete, Key: key, Guard: store.Any})
		}
		_, err = to.Commit(ctx, ops...)
		return err
	})
	directory := meta.Key{Kind: v1.VolumeKind.Name, Name: stack + "-dir-absent"}
	t.stacks[stack] = slices.DeleteFunc(t.stacks[stack], func(o meta.Object) bool {
		if o.Key() != directory && t.exists(o.Key()) {
			t.violated(stacksStay, "%s is left of the stack %s", o.Key(), stack)
		}
		return o.Key() != directory
	})
	for _, other := range meta.SortedKeys(t.stacks) {
		for _, o := range t.stacks[other] {
			if !t.exists(o.Key()) {
				t.violated(stacksStay, "%s is gone with the stack %s", o.Key(), stack)
			}
		}
	}
}

func (t *team) exists(key meta.Key) bool {
	o, err := t.store.Get(context.Background(), key)
	return err == nil && o.Meta().Deleted.IsZero()
}

// TestStacksOfATeam lets the stacks meet faults, whatever the seeds of TestPromises draw.
func TestStacksOfATeam(t *testing.T) {
	for seed, other := range []string{"update", "drain", "power cut", "manager fault", "unchanged specs put", "dead node"} {
		fs, _ := features(nil).with("by apply")
		s := newStory(plot{seed: uint64(seed), way: byApply, applications: []features{fs, nil, nil},
			scenes: []scene{{causeNamed("stack removed"), 0}, {causeNamed(other), 0}}})
		s.live()
		must(t, s.verdict())
	}
}
