package containers

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopInTurns(t *testing.T) {
	turn := func(service string, seconds time.Duration, dependsOn ...string) stopTurn {
		return stopTurn{Name: service + "-1", Service: service, DependsOn: dependsOn, Timeout: seconds * time.Second}
	}
	sidecar := turn("till", 1, "db")
	sidecar.Name, sidecar.Within = "till-1_proxy", "till-1"
	for name, c := range map[string]struct {
		turns []stopTurn
		want  []float64 // the second at which each begins to stop
	}{
		"a chain, and a stranger": {
			[]stopTurn{turn("db", 1), turn("api", 2, "db"), turn("till", 3, "api"), turn("ads", 9)}, []float64{5, 3, 0, 0}},
		"the slowest client":    {[]stopTurn{turn("db", 1), turn("a", 7, "db"), turn("b", 2, "db")}, []float64{7, 0, 0}},
		"a client's sidecar":    {[]stopTurn{turn("db", 1), sidecar, turn("till", 3, "db")}, []float64{4, 3, 0}},
		"a cycle":               {[]stopTurn{turn("a", 1, "b"), turn("b", 2, "a")}, []float64{3, 3}},
		"a grace of some hours": {[]stopTurn{turn("db", 1), sidecar, turn("till", 9000, "db")}, []float64{300, 9000, 0}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, got := time.Now(), make([]float64, len(c.turns))
			stopInTurns(t.Context(), c.turns, func(i int) {
				got[i] = time.Since(began).Seconds()
				time.Sleep(c.turns[i].Timeout)
			})
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		})
	}
}
