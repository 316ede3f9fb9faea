package sites

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/runtime/addons/sites/fleet"
	"warren.io/warren/runtime/addons/sites/relay"
)

func someClaimants() (*office, []fleet.Claimant) {
	all := []fleet.Claimant{
		{Name: "lost@1", Standing: "Lost"}, {Name: "lost@2", Standing: "Disputed"}, {Name: "lost@3", Standing: "Foreign"},
		{Name: "stolen@1", Standing: "Removed"}, {Name: "stranger@1", Standing: "Foreign"},
		{Name: "old@1", Standing: "Undated"}, {Name: "locked@1", Standing: "Unproven"},
		{Name: "twice@1", Standing: "Disputed"}, {Name: "twice@2", Standing: "Disputed"}, {Name: "done@2", Standing: "Disputed"},
	}
	for i := range all {
		all[i].Site, _, _ = strings.Cut(all[i].Name, "@")
	}
	return &office{Program: &ctl.Program{Out: io.Discard, Err: io.Discard, Now: time.Now}}, all
}

func namesOf(all []fleet.Claimant) string {
	return ctl.CommaList(all, func(x fleet.Claimant) string { return x.Name })
}

func TestAllAdoptsOnlyLostSites(t *testing.T) {
	o, all := someClaimants()
	if chosen, err := o.chooseLost(all[:5]); namesOf(chosen) != "lost@1" || err != nil {
		t.Errorf("chosen = %s, %v", namesOf(chosen), err)
	}
	chosen, err := o.chooseLost(all)
	if namesOf(chosen) != "lost@1" || err == nil || !strings.Contains(err.Error(), "adopted: old@1, locked@1, twice@1, twice@2, done@2") {
		t.Errorf("chosen = %s, %v", namesOf(chosen), err)
	}
}

func TestYesVouchesOnlyForNamedSites(t *testing.T) {
	o, all := someClaimants()
	if err := o.confirmAdoption(t.Context(), all[:1], true, true); err == nil {
		t.Error("all --yes takes a site that nobody has looked at")
	}
	if err := o.confirmAdoption(t.Context(), all[:1], false, true); err != nil {
		t.Errorf("a named site: %v", err)
	}
}

func TestAdoptionByNameNeverGuesses(t *testing.T) {
	o, all := someClaimants()
	sites := []relay.Site{{Name: "done", Adopted: time.Now()}}
	for args, want := range map[string]string{
		"lost old": "lost@1, old@1", "lost!": "lost@1", "lost@2!": "lost@2", "stolen!": "stolen@1", "twice@2!": "twice@2",
		"done@2!": "done@2", "done@1!": "",
		"lost@2": "not adopting", "lost stolen": "not adopting", "stranger!": "cannot adopt", "locked!": "cannot adopt",
		"twice!": "several", "done!": "several", "twice@1 twice@2!": "site twice is named twice", "absent": "no cluster",
	} {
		names, force := strings.CutSuffix(args, "!")
		chosen, err := o.chooseNamed(all, sites, strings.Fields(names), force)
		got := namesOf(chosen)
		if err != nil && want != "" && strings.HasPrefix(err.Error(), want) && got == "" {
			continue
		}
		if got != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", args, got, err, want)
		}
	}
}

func TestAdviceOfAllWorks(t *testing.T) {
	o, all := someClaimants()
	var notes strings.Builder
	o.Err = &notes
	_, _ = o.chooseLost(all)
	commands := regexp.MustCompile(`site adopt (\S+)( --force)?`).FindAllStringSubmatch(notes.String(), -1)
	if len(commands) != 4 {
		t.Errorf("want a command for each of the four that are proven and undecided:\n%s", &notes)
	}
	sites := []relay.Site{{Name: "done", Adopted: time.Now()}}
	for _, c := range commands {
		if chosen, err := o.chooseNamed(all, sites, c[1:2], c[2] != ""); namesOf(chosen) != c[1] {
			t.Errorf("%s: %s, %v", c[0], namesOf(chosen), err)
		}
	}
}

func TestConnectedSuccessorIsNotCalledRefused(t *testing.T) {
	o, _ := someClaimants()
	var out strings.Builder
	o.Err = &out
	all := []fleet.Claimant{{Name: "shop@1", Site: "shop", Standing: "Disputed", Linked: true}}
	o.printClaimants(&out, all)
	o.warnOfClaimants(all)
	if got := strings.ToLower(out.String()); strings.Contains(got, "refuse") || !strings.Contains(got, "site adopt shop@1 --force") {
		t.Errorf("want no refusal, and the command:\n%s", &out)
	}
}
