package warrenctl

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
	"warren.io/warren/cmd/warrenctl/internal/oneoff"
)

const changeFlags = "file recursive kustomize pull on-conflict force confirm build builder set prune profile env-file"

// previewed has, for each verb with a dry run, the flags whose effect that shows.
var previewed = map[string]string{
	"apply": changeFlags,
	"diff":  changeFlags,

	"cluster set":       "yes selector",
	"cluster unset":     "yes selector",
	"compose down":      "volumes remove-orphans", // in testdata/compose-verbs.txtar
	"compose up":        "no-deps pull build no-build builder on-conflict remove-orphans",
	"create config":     "from-file from-env-file from-literal overwrite",
	"create cronjob":    "image schedule time-zone restart",
	"create deployment": "image replicas port",
	"create ingress":    "rule default-backend issuer",
	"create job":        "image from",
	"create secret":     "from-file from-env-file from-literal overwrite cert key",
	"create volume":     "size node access retain adopt per-slot slot-of standby-every standby-node failover max-loss driver source options path credentials",
	"delete":            "selector all file recursive kustomize profile env-file set yes project remove-finalizers ignore-not-found",
	"expose":            "port target-port protocol type name session-affinity",
	"node reboot":       "force ignore-locks",
	"node restart":      "force",
	"patch":             "patch patch-file type",
	"run":               "name interactive rm attach command restart",
	"secret create":     "label",
	"service create":    "name",
	"service rollback":  "yes",
	"service update":    "force",
	"set env":           "selector all env from keys prefix containers overwrite list",
	"set image":         "selector all",
	"site each":         "parallel fail-fast list env yes max-failures", // in TestEachWithList
	"site replace":      "from credentials-file passphrase-file unlock-key-file at site keep-node lost-node skip force accept-loss dismiss",
	"site retire":       "node yes yes-lose-volumes no-backup enrollment-token-file force",
}

// notPreviewed are the flags that choose the dry run and its form, or are about what follows the commit.
const notPreviewed = "dry-run server-dry-run output quiet wait timeout wait-timeout proven detach"

// templateFlags only fill in the object that both runs send.
var templateFlags = map[string][]cli.Flag{
	"run":            oneoff.ForRun.Flags(),
	"service create": oneoff.ForCreate.Flags(),
	"service update": oneoff.ForUpdate.Flags(),
}

func TestDryRunsKnowEveryFlag(t *testing.T) {
	names := func(flags []cli.Flag) []string {
		return ctl.Collect(flags, func(f cli.Flag) string { return f.Names()[0] })
	}
	var visit func(path string, all []*cli.Command)
	visit = func(path string, all []*cli.Command) {
		for _, c := range all {
			verb, flags := path+c.Name, names(c.Flags)
			visit(verb+" ", c.Subcommands)
			if !slices.Contains(flags, "dry-run") && verb != "diff" {
				continue
			}
			decided := append(strings.Fields(notPreviewed), names(templateFlags[verb])...)
			flags = slices.DeleteFunc(flags, func(name string) bool { return slices.Contains(decided, name) })
			if got := strings.Join(flags, " "); got != previewed[verb] {
				t.Errorf("%q: %q, want %q; make the dry run show what a new flag does, test that in testdata/dry-run.txtar, and list it here",
					verb, got, previewed[verb])
			}
		}
	}
	visit("", newApp(&ctl.Program{}).Commands)
}
