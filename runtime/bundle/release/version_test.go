package release

import (
	"cmp"
	"math/rand/v2"
	"testing"
	"time"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

func TestOrder(t *testing.T) {
	at := func(version string, second int64) Build { return Build{version, time.Unix(second, 0)} }
	ascending := []Build{
		at("unknown", 98), at("12345678", 99), at("0.2+f186aae", 90), at("0.2.1", 80),
		at("0.2.2-beta", 70), at("0.2.2-rc.2", 60), at("v0.2.2-rc.2-3-gabcdef0", 61), at("0.2.2-rc.10", 50),
		at("0.2.2+ffff", 40), at("v0.2.2", 41), at("v0.2.2-dirty", 42), at("v0.2.2-5-g0abcdef-dirty", 43),
		at("0.2.2+0000-dirty", 44), at("0.2.10", 30), at("0.10", 20), at("1.0.0", 10),
	}
	for i, a := range ascending {
		for j, b := range ascending {
			if got, want := Compare(a, b), cmp.Compare(i, j); got != want {
				t.Errorf("Compare(%s, %s) = %d, want %d", a.Version, b.Version, got, want)
			}
		}
	}
}

func TestRandomVersions(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{".", ".", "0", "1", "10", "-", "+", "rc", "-2-gab", "-dirty", "/", "99999999999999999999"}
	build := func() Build {
		version := "0."
		for range random.IntN(6) {
			version += parts[random.IntN(len(parts))]
		}
		return Build{version, time.Unix(random.Int64N(2), 0)}
	}
	for range 2000 {
		a, b, c := build(), build(), build()
		intransitive := Compare(a, b) <= 0 && Compare(b, c) <= 0 && Compare(a, c) > 0
		if intransitive || Compare(a, b) != -Compare(b, a) {
			t.Fatalf("%v, %v and %v are not ordered", a, b, c)
		}
		spec := v1.UpgradeSpec{Version: a.Version, Image: v1.ReleaseImage(a.Version)}
		spec.Default()
		var problems meta.Problems
		spec.Validate(&problems, "spec")
		if checkVersion(a.Version) == nil && problems.Err() != nil {
			t.Fatalf("no Upgrade can name release %s: %v", a.Version, problems.Err())
		}
	}
}

func TestCheckRollback(t *testing.T) {
	s := Statement{RollbackTo: "0.3"}
	for version, want := range map[string]bool{"0.2.9": false, "0.3.0-rc.1": true, "0.3+abc": true, "0.10": true} {
		if err := s.CheckRollback(version); (err == nil) != want {
			t.Errorf("CheckRollback(%s) = %v, want a way back: %v", version, err, want)
		}
	}
}
