package enrollment

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/upgrades/guard"
	"warren.io/warren/runtime/cluster/membership"
)

func anotherToken(t *testing.T) string {
	t.Helper()
	b, _ := newBox(t, fleet.NewSecret())
	return b.Token
}

// retire ends the enrollment of a box, retires its node, and returns the token with which the box then waits.
func retire(t *testing.T, r *Retiree, given string) string {
	t.Helper()
	dir := r.Box.DataDir
	must(t, errors.Join(remove(dir), membership.Identity{Name: "shop", Cluster: "c"}.Save(dir)))
	must(t, r.Condemn(t.Context(), "", given))
	r.Wipe = func(context.Context, ...string) error {
		order, err := os.ReadFile(filepath.Join(dir, orderFile))
		return errors.Join(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, orderFile), order, 0o600))
	}
	if err := r.Resume(t.Context()); !errors.Is(err, membership.ErrRestart) {
		t.Fatalf("the wipe: %v", err)
	}
	next := &Box{Token: r.Box.Token, DataDir: dir}
	must(t, errors.Join(r.Resume(t.Context()), next.load()))
	return next.token.Encode()
}

func TestGivenTokenOutlastsTheNextNode(t *testing.T) {
	for _, configured := range []string{anotherToken(t), ""} {
		b, _ := newBox(t, fleet.NewSecret())
		b.Token = configured
		given := anotherToken(t)
		if retire(t, &Retiree{Box: b}, given) != given || retire(t, &Retiree{Box: b}, "") != given {
			t.Error("the box does not wait with the token that it was given")
		}
		b.Token = anotherToken(t)
		if b.currentToken() != b.Token {
			t.Error("the given token hides one that was configured later")
		}
		b.Token = configured
		must(t, Reset(b.DataDir, b.RunDir))
		if b.currentToken() != configured {
			t.Error("the given token outlasts a reset")
		}
	}
}

func TestWhichBoxesTakeAToken(t *testing.T) {
	for _, c := range []struct {
		image               string
		namesItsSite, takes bool
	}{{"0.2.5", false, false}, {"0.2.6+abc", false, true}, {"0.2.10", false, true}, {"0.2.6", true, false}} {
		b, _ := newBox(t, fleet.NewSecret())
		r := &Retiree{Box: b, Installed: filepath.Join(t.TempDir(), "warren"), NamesItsSite: c.namesItsSite}
		must(t, os.WriteFile(r.Installed, []byte("#!/bin/sh\necho warren version "+c.image+"\n"), 0o700))
		must(t, os.Mkdir(string(guard.DirIn(b.DataDir)), 0o700)) // it has upgraded itself
		refusal, given := r.CheckTakesToken(t.Context()), anotherToken(t)
		if has := retire(t, r, given) == given; has != c.takes || (refusal == nil) != c.takes {
			t.Errorf("%+v: has the token = %v, refusal = %v", c, has, refusal)
		}
	}
}
