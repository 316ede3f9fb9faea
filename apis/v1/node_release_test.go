package v1

import (
	"slices"
	"testing"

	"warren.io/warren/apis/meta"
)

func TestUnconfirmedNodeCountsAsItsFallback(t *testing.T) {
	const this, last = meta.Release, meta.LastRelease
	for name, c := range map[string]struct{ version, fallback, want string }{
		"confirmed":                    {this + "+b", "", this},
		"unconfirmed":                  {this + "+b", last + "+a", last},
		"another build of its release": {this + "+b", this + "+a", this},
		"two digits":                   {"0.10", this, this},
		"left from before a downgrade": {last, this, last},
	} {
		n := nodeOfVersion("n", RoleManager, c.version, AnnouncedFeatures(c.version)...)
		n.Status.FallbackVersion = c.fallback
		if got := EffectiveRelease(n); got != c.want {
			t.Errorf("%s: release = %s, want %s", name, got, c.want)
		}
		for _, f := range features {
			if want := c.want == this; Supports(n, f) != want || Lacks(n, f) == want {
				t.Errorf("%s: %s: Supports = %v, Lacks = %v, want support: %v", name, f, Supports(n, f), Lacks(n, f), want)
			}
		}
	}
}

func TestConfirmationChangesFeatures(t *testing.T) {
	onTrial := nodeOfVersion("m", RoleManager, meta.Release)
	onTrial.Status.FallbackVersion = meta.LastRelease
	if SameFeatures(onTrial, nodeOfVersion("m", RoleManager, meta.Release)) {
		t.Error("a confirmation does not count as a change of features")
	}
}

func TestUnreadableFields(t *testing.T) {
	v := meta.New[Volume]("db")
	v.Status.Node, v.Status.Standby.Copy.Set = "n", 1
	if got, want := UnreadableFields(v, meta.LastRelease), []string{"status.standby.copy.set"}; !slices.Equal(got, want) {
		t.Errorf("unreadable = %v, want %v", got, want)
	}
}

// A default in a new field would be stored with every write of an old object.
func TestDefaultsAreAsOldAsTheirKind(t *testing.T) {
	for _, k := range Kinds {
		o := k.New()
		if len(UnreadableFields(o, meta.LastRelease)) > 0 {
			continue
		}
		o.SetDefaults()
		if got := UnreadableFields(o, meta.LastRelease); len(got) > 0 {
			t.Errorf("%s: the last release cannot read the defaults of %v: apply them on use", k.Name, got)
		}
	}
}
