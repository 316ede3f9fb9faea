package warrenctl

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

const afterProbation = "e2e/node/proven_test.go:TestProvenService"

const (
	enrolled = "e2e/sites/enrollment_test.go:TestEnrollment"
	planned  = "e2e/sites/replaceplan_test.go:TestReplacementKeepsTheLastSales"
	replaced = "e2e/sites/enrollment_test.go:TestReplacement"
)

const (
	signedOn        = "e2e/sites/signon_test.go:TestSingleSignOn"
	signedOnAtRelay = "e2e/sites/signon_test.go:TestSingleSignOnAtTheRelay"
)

const composed = "e2e/node/compose_verbs_test.go:TestComposeVerbs"

const restoredRelay = "e2e/sites/restoredrelay_test.go:TestRestoredRelay"

// proven are the verbs and flags that no script can use, and the test that shows what each of them does instead.
var proven = map[string]string{
	"docker-socket":       "e2e/cluster/dockerclient_e2e_test.go:TestDockerClient",
	"top tasks --node":    farAway,
	"top nodes --node":    farAway,
	"image import --node": farAway,
	"image list --node":   farAway,
	"image pin --node":    farAway,
	"image unpin --node":  farAway,
	"image tag --node":    farAway,
	"image rm --node":     farAway,

	"image delta": published, "image delta --versions": published, "image delta --from": published,
	"image delta --registry-ca": published, "image delta --plain-http": published,
	"cluster upgrade --from": "e2e/cluster/uploaddeltas_e2e_test.go:TestImportSendsDeltas",
	"token create --link":    "e2e/ui/login_test.go:TestLoginWithLink",
	"bundle create --from":   "e2e/cluster/uploaddeltas_e2e_test.go:TestBundleWithDeltas",

	"logs --all": keptLogs, "logs --revision": keptLogs,

	"site": threeSites, "site add": threeSites, "site list": threeSites, "site ls": threeSites,
	"site rm": threeSites, "site remove": threeSites, "site rm --yes": threeSites, "site each": threeSites,
	"site each --parallel": threeSites, "site each --fail-fast": threeSites,
	"site each --list": withList, "site each --env": withList, "site each --dry-run": withList,
	"site each --yes": withList, "site each --max-failures": withList,
	"site login": colleagues, "site login --user": colleagues, "site login --address": colleagues,
	"site login --replace": colleagues, "site add --replace": colleagues, "site connect": colleagues,
	"site connect --address": colleagues, "site connect --replace": colleagues,
	"site connect --timeout": colleagues, "site list -o": colleagues, "site list --output": colleagues,
	"site token": enrolled, "site token --revoke": enrolled, "site tokens": enrolled, "site tokens -o": enrolled,
	"site tokens --output": enrolled,
	"site cancel":          enrolled, "site approve": enrolled, "site approve -f": enrolled, "site approve --file": enrolled,
	"site approve -R": enrolled, "site approve --recursive": enrolled, "site approve --var": enrolled,
	"site approve --env-file": enrolled, "site approve --label": enrolled, "site approve --role": enrolled,
	"site approve --node-name": enrolled, "site approve --list": enrolled, "site approve --timeout": enrolled,
	"site replace": replaced, "site replace --from": replaced, "site replace --credentials-file": replaced,
	"site replace --passphrase-file": replaced, "site replace --unlock-key-file": replaced, "site replace --at": replaced,
	"site replace --site": replaced, "site replace --keep-node": replaced, "site replace --lost-node": replaced,
	"site replace --skip": replaced, "site replace --force": replaced, "site replace --timeout": replaced,
	"site replace --dry-run": planned, "site replace --accept-loss": planned, "site replace --dismiss": planned,
	"site reboots": badKernel, "site reboots --resume": badKernel, "site reboots -o": badKernel, "site reboots --output": badKernel,
	"site adopt": restoredRelay, "site adopt --yes": restoredRelay, "site adopt --force": restoredRelay,
	"site adopt --timeout": restoredRelay, "site token --restore": restoredRelay,
	"site retire": retired, "site retire --node": retired, "site retire --dry-run": retired, "site retire --yes": retired,
	"site retire --timeout": retired, "site retire --yes-lose-volumes": outOfSight, "site retire --no-backup": outOfSight,
	"site retire --force": outOfSight, "site retire --enrollment-token-file": outOfSight,
	"site forward": colleagues, "site invite": colleagues, "site invite --admin": colleagues,
	"site grant": colleagues, "site revoke": colleagues, "site users": colleagues, "site users -o": colleagues,
	"site users --output": colleagues, "site invite --limited": twoShops, "site grant --project": twoShops,

	"login --fingerprint": signedOn, "login --no-browser": signedOn, "cluster ca --fingerprint": signedOn,
	"site invite --sso": signedOnAtRelay, "site revoke --sso": signedOnAtRelay, "site login --no-browser": signedOnAtRelay,
	"site invite --page": "e2e/ui/publishedsites_test.go:TestPublishedSites",
	"cluster set --yes":  signedOnAtRelay, "cluster unset --yes": signedOnAtRelay,

	"ui --sites":  "e2e/ui/publishedsites_test.go:TestPublishedSites",
	"ui --secret": "e2e/ingress/page_test.go:TestPublishedPage",

	"compose exec -u": composed, "compose exec --user": composed, "compose exec -e": composed, "compose exec --env": composed,
	"compose exec -w": composed, "compose exec --workdir": composed,

	"logs -c": beside, "logs --container": beside, "exec -c": beside, "exec --container": beside,

	"volume backup --output":          savedAndRestored,
	"volume backup --to-directory":    savedAndRestored,
	"volume backup --to-node":         savedElsewhere,
	"volume verify":                   savedAndRestored,
	"volume verify --passphrase-file": savedAndRestored,
	"volume restore --node":           savedElsewhere,

	"apply --proven": afterProbation, "restart --proven": afterProbation, "rollout restart --proven": afterProbation,
	"rollout undo --proven": afterProbation, "service create --proven": afterProbation,
	"service update --proven": afterProbation, "service rollback --proven": afterProbation,

	"rollout undo --with-sources": "e2e/node/rollback_test.go:TestRollbackOfSecret",

	"volume restore --replace": siteRestored, "volume restore --timeout": siteRestored,
	"volume restore --backup": byID, "backup list --backup": byID, "backup list --output": byID,
	"backup verify --backup": byID, "backup verify --output": byID, "backup rm --backup": byID, "backup rm --output": byID,
	"backup prune --unhide": hiddenBackups, "backup prune --accept-loss": hiddenBackups,
	"backup extract --backup": byID, "backup extract --output": byID,
	"volume backup --stop-tasks": withoutRoom, "volume export --stop-tasks": withoutRoom,
	"volume import": imported, "volume import --node": imported, "volume import --timeout": imported,
	"volume export --output": imported,
	"volume kept -o":         keptData, "volume kept --output": keptData,
	"volume adopt --node": keptData,
	"volume reset":        keptData, "volume reset --node": keptData, "volume reset --timeout": keptData,
}

// What is saved of a volume has to be restored by a task that uses it.
const (
	beside           = "e2e/node/containers_test.go:TestContainers"
	savedAndRestored = "e2e/node/volume_backup_test.go:TestVolumeBackup"
	siteRestored     = "e2e/node/volume_restore_test.go:TestRestoreSite"
	withoutRoom      = "e2e/node/volume_restore_test.go:TestBackupWithoutRoom"
	byID             = "e2e/node/siterecovery_test.go:TestSiteRecoveryIntoPool"
	imported         = "e2e/node/volume_data_test.go:TestImportAndExport"
	keptData         = "e2e/node/volume_data_test.go:TestKeptData"
	hiddenBackups    = "e2e/cluster/appendonly_e2e_test.go:TestAppendOnlyTarget"
	savedElsewhere   = "e2e/cluster/backups_e2e_test.go:TestBackupsElsewhere"
)

// These need a relay.
const (
	retired    = "e2e/sites/retire_test.go:TestRetirement"
	outOfSight = "e2e/sites/retire_test.go:TestRetirementOutOfSight"
	threeSites = "e2e/sites/sites_test.go:TestThreeSites"
	withList   = "e2e/sites/list_test.go:TestListAfterTheFirstDay"
	twoShops   = "e2e/sites/shops_test.go:TestTwoShops"
	badKernel  = "e2e/sites/reboots_test.go:TestBadKernelStopsAtTheFirstShop"
	colleagues = "e2e/sites/sites_test.go:TestColleagues"
)

// published needs a registry.
const published = "cmd/warrenctl/imagedelta_test.go:TestImageDelta"

const keptLogs = "e2e/node/keptlogs_test.go:TestKeptLogs"

// farAway asks a manager for what is on another machine.
const farAway = "e2e/cluster/cluster_e2e_test.go:TestWorkers"

// Every verb and every flag, by each of its names, is used by a script that looks at what comes of it. Whoever adds one adds
// a script to testdata, which says what it prints.
func TestEveryVerbAndFlagHasAScript(t *testing.T) {
	used := map[string]bool{}
	for _, pattern := range []string{"testdata/*.txtar", "../../e2e/node/testdata/*.txtar"} {
		scripts, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range scripts {
			text, err := os.ReadFile(s)
			if err != nil {
				t.Fatal(err)
			}
			usedBy(string(text), used)
		}
	}
	for _, name := range everyVerbAndFlag(newApp(&ctl.Program{})) {
		test := proven[name]
		switch {
		case used[name] && test != "":
			t.Errorf("%s: a script uses it; take it out of proven in covered_test.go", name)
		case test != "":
			if err := exists(test, name); err != "" {
				t.Errorf("%s: proven by %s: %s", name, test, err)
			}
		case !used[name]:
			t.Errorf("%s: no script uses it and looks at what it prints. Whoever adds a verb or a flag adds that to a script in cmd/warrenctl/testdata "+
				"(outputs are filled in by `go test ./cmd/warrenctl -run TestScripts -update`), or names the test that shows its effect in proven, covered_test.go", name)
		}
	}
}

// everyVerbAndFlag are all of them as people write them: "get", "get -o", "image rm", "--server".
func everyVerbAndFlag(app *cli.App) []string {
	var out []string
	for _, f := range app.Flags {
		for _, n := range f.Names() {
			out = append(out, dashedFlag(n))
		}
	}
	return append(out, below("", app.Commands)...)
}

func below(path string, all []*cli.Command) []string {
	var out []string
	for _, c := range all {
		for _, n := range c.Names() {
			out = append(out, path+n)
		}
		for _, f := range c.Flags {
			for _, n := range f.Names() {
				out = append(out, path+c.Name+" "+dashedFlag(n))
			}
		}
		out = append(out, below(path+c.Name+" ", c.Subcommands)...)
	}
	return out
}

// looks are the commands of scripts that look at what the command before them did.
var looks = regexp.MustCompile(`^(! )?(cmp|stdout|stderr|exists|grep|shows) `)

// usedBy marks what a script uses: not what is only refused as wrongly written, nor what nobody looks at.
func usedBy(script string, used map[string]bool) {
	script, _, _ = strings.Cut(script, "\n-- ")
	var last []string
	for l := range strings.Lines(script) {
		words := wordsOf(l)
		switch {
		case looks.MatchString(l):
			for _, name := range last {
				used[name] = true
			}
		case len(words) > 0 && (words[0] == "warrenctl" || words[0] == "begins"):
			last = namesIn(words[1:])
		case len(words) > 2 && words[0] == "exits" && words[1] != "2":
			last = namesIn(words[2:])
		default:
			last = nil
		}
	}
}

// wordsOf splits a line of a script as testscript does, but for what is between quotes.
func wordsOf(l string) []string {
	l, _, _ = strings.Cut(l, " #")
	words := strings.Fields(l)
	for i, w := range words {
		words[i] = strings.Trim(w, "'")
	}
	return words
}

// idsIn are the verbs and flags of one command line, by the names that are used in it.
func namesIn(words []string) []string {
	for len(words) > 1 && (words[0] == "<" || words[0] == ">") {
		words = words[2:]
	}
	app := newApp(&ctl.Program{})
	l, err := parseArgs(app, words)
	if err != nil || l.command == nil {
		return nil
	}
	path := l.command.Name
	out := []string{asTyped(l.command, words)}
	if l.subcommand != nil {
		out = append(out, path+" "+asTyped(l.subcommand, words[min(len(words), 1+slices.IndexFunc(words, l.command.HasName)):]))
		path += " " + l.subcommand.Name
	}
	if l.help {
		return out // which explains flags and uses none
	}
	for _, f := range l.ownFlags {
		name, _, _ := strings.Cut(f, "=")
		out = append(out, path+" "+name)
	}
	for _, f := range l.groupFlags {
		name, _, _ := strings.Cut(f, "=")
		out = append(out, l.command.Name+" "+name)
	}
	for _, f := range l.globalFlags {
		name, _, _ := strings.Cut(f, "=")
		out = append(out, name)
	}
	return out
}

// asTyped is the name of a verb that stands in a command line, or its own where people said it otherwise.
func asTyped(c *cli.Command, words []string) string {
	if at := slices.IndexFunc(words, c.HasName); at >= 0 {
		return words[at]
	}
	return c.Name
}

// exists says what is wrong with FILE:TEST as the proof of a flag: there has to be such a test, and the flag in that file.
func exists(test, name string) string {
	file, function, _ := strings.Cut(test, ":")
	text, err := os.ReadFile(filepath.Join("../..", file))
	if err != nil {
		return err.Error()
	}
	words := strings.Fields(name)
	switch {
	case !strings.Contains(string(text), "func "+function+"(t *testing.T)"):
		return "there is no such test"
	case !strings.Contains(string(text), `"`+words[len(words)-1]):
		return "that file does not use it"
	}
	return ""
}

func TestUsedBy(t *testing.T) {
	used := map[string]bool{}
	usedBy(`warrenctl get svc -ojson --watch=true # remark
cmp stdout x
exits 3 < in image ls -o wide
stderr 'x'
exits 2 delete x
cmp stderr x
warrenctl apply -f x
-- x --
warrenctl scale x
`, used)
	for name, want := range map[string]bool{"get": true, "get -o": true, "get --watch": true, "get --output": false, "delete": false, "apply": false, "scale": false} {
		if used[name] != want {
			t.Errorf("%s: %v", name, used[name])
		}
	}
}
