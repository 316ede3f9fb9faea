// Package limits checks the figures of the help topic limits against the constants that enforce them. It reads those from the source, since
// most are not exported.
package limits

import (
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// enforcedBy names the constant of each row of the page as DIRECTORY.NAME, or a product of constants.
var enforcedBy = map[string]string{
	"Nodes":                             "controllers/nodes.maxNodes",
	"Tasks with an address on one node": "", // follows from the size of a subnet
	"State of the cluster":              "runtime/store/etcd.defaultQuota",
	"Free space that a manager needs for writes": "runtime/store/etcd.defaultMinFree",
	"Events":                           "apis/v1.MaxEvents",
	"Size of a file of the audit log":  "runtime/api/audit.MaxFile",
	"Files of the audit log":           "runtime/api/audit.MaxFiles",
	"Lifetime of a token":              "apis/v1.MaxTokenTTL",
	"Uses of a token":                  "apis/v1.MaxTokenUses",
	"Time to confirm a change":         "apis/v1.MaxTrial",
	"Backup files that a node reports": "apis/v1.MaxBackupFiles",

	"Nesting of maps and lists in a manifest":             "runtime/manifest.maxDepth",
	"Text that variables add to a document":               "runtime/manifest.maxSubstituted",
	"Expanded size of a document":                         "runtime/manifest.maxExpanded",
	"Members that << merges in a document":                "runtime/manifest.maxMerged",
	"Expanded size of a manifest file":                    "runtime/manifest.maxFileText",
	"Expanded values of a manifest file":                  "runtime/manifest.maxFileValues",
	"A Kubernetes file with its variables replaced":       "runtime/manifest/loader.maxSubstitutedFile",
	"Expanded size of all files together":                 "runtime/manifest/loader.maxExpandedTree",
	"Expanded size of a Compose project":                  "runtime/compose.maxText",
	"Expanded values of a Compose project":                "runtime/compose.maxValues",
	"Nesting of maps and lists in a Compose file":         "runtime/compose.maxDepth",
	"Keys of a map in a Compose file":                     "runtime/compose.maxEntries",
	"Value of a variable that a Compose or env file uses": "runtime/compose.maxVariable",
	"Variables like ${A:-b} in one line of such a file":   "runtime/compose.maxDefaults",
	"Text that invalid variables repeat":                  "runtime/compose.maxRepeated",
	"Ports in the ranges of a Compose project":            "runtime/compose.maxPorts",
	"Files that include and extends name":                 "runtime/compose.maxLoads",
	"Values that are merged for a Compose project":        "runtime/compose.maxMerged",
	"Chains of depends_on in a Compose project":           "runtime/compose.maxChains",

	"An object as you write it":          "runtime/store.MaxWritten",
	"An object with its status":          "runtime/store.MaxObject",
	"Objects in one commit":              "runtime/store.MaxUserOps",
	"Size of one commit":                 "runtime/store.MaxCommit",
	"Size of a gRPC message":             "apis/rpc.MaxMessage",
	"Concurrent calls on one connection": "runtime/api/server.maxStreams",
	"Length of a label selector":         "apis/meta.maxSelector",

	"Store revisions that a watch can go back": "runtime/store/etcd.minHistory",

	"Values in the body of an HTTP request": "runtime/api/server.maxBodyValues",
	"Nesting in such a body":                "runtime/api/server.maxBodyDepth",
	"Operations of a JSON patch":            "runtime/api/server.maxPatchOperations",

	"Kinds of your own":      "runtime/manifest/customkinds.maxDefinitions",
	"Objects of such kinds":  "runtime/manifest/customkinds.maxObjects",
	"Size of such an object": "runtime/manifest/customkinds.maxObjectSize",
	"Size of its status":     "runtime/manifest/customkinds.maxStatusSize",

	"Name of a Service":               "apis/v1.MaxServiceName",
	"Name of a CronJob":               "apis/v1.maxCronJobName",
	"Name of a Job":                   "apis/v1.MaxJobName",
	"Name of a Bundle":                "apis/v1.maxBundleName",
	"Name of a GitSource":             "apis/v1.maxGitName",
	"Name of any other object":        "apis/meta.MaxName",
	"Key of a label or an annotation": "apis/meta.MaxLabelKey",
	"Value of a label":                "apis/meta.MaxLabelValue",
	"Labels of an object":             "apis/meta.MaxLabels",

	"Priority":                                "apis/v1.MaxPriority",
	"Replicas":                                "apis/v1.MaxReplicas",
	"IPv6 clients of published ports":         "runtime/host/network/loadbalancer.maxIPv6Clients",
	"Tasks behind one virtual IP":             "apis/v1.MaxBackends",
	"Revisions of a service":                  "apis/v1.MaxRevisions",
	"Init containers, and sidecars":           "apis/v1.MaxContainers",
	"Entries of command, and of args":         "apis/v1.MaxArgs",
	"Mounts of a container":                   "apis/v1.MaxMounts",
	"Devices of one request":                  "apis/v1.MaxDevices",
	"Supplemental groups":                     "apis/v1.MaxGroups",
	"Entries of dependsOn":                    "apis/v1.MaxDependencies",
	"Placement constraints":                   "apis/v1.MaxConstraints",
	"Labels to spread over":                   "apis/v1.MaxSpread",
	"Steps of a canary":                       "apis/v1.MaxUpdateSteps",
	"Tasks that an update replaces at once":   "apis/v1.MaxParallelism",
	"minHealthyTime and monitor of an update": "apis/v1.MaxHealthyTime",
	"stopGracePeriod":                         "apis/v1.maxGracePeriod",
	"Wait for requests before a stop signal":  "controllers/agent/tasks.maxRequestWait",
	"Command of a check":                      "apis/v1.MaxCheckCommand",
	"Path of an HTTP check":                   "apis/v1.MaxCheckPath",
	"Retries of a check":                      "apis/v1.MaxRetries",
	"Log of a task":                           "runtime/host/containers/tasklog.DefaultMax * runtime/host/containers/tasklog.DefaultKeep",

	"Logs of removed tasks on a node":          "", // the defaults of two flags
	"Such logs of one service, job or CronJob": "runtime/host/containers/logstore.maxPerOwner",
	"Logs that one name selects":               "runtime/node/logs.maxLogs",

	"Entries of ports":                            "apis/v1.MaxPorts",
	"Entries of nodePorts":                        "apis/v1.MaxNodePorts",
	"Ports in all nodePorts of a service":         "apis/v1.MaxNodePortCount",
	"Ports in a range that the cluster chooses":   "apis/v1.MaxChosenCount",
	"Networks of a service":                       "apis/v1.MaxNetworks",
	"Aliases of a service":                        "apis/v1.MaxAliases",
	"Entries of extraHosts":                       "apis/v1.MaxExtraHosts",
	"DNS name servers":                            "apis/v1.MaxNameservers",
	"DNS forwarders":                              "apis/v1.MaxForwarders",
	"DNS search domains":                          "apis/v1.MaxSearches",
	"Rules of an Ingress":                         "apis/v1.MaxIngressRules",
	"Hosts with TLS in an Ingress":                "apis/v1.MaxTLSHosts",
	"Path of an ingress rule":                     "apis/v1.MaxIngressPath",
	"Client connections to the ingress of a node": "", // a field of defaultLimits in runtime/addons/ingress/proxy
	"Headers of a request to the ingress":         "runtime/addons/ingress/proxy.maxHeaderBytes",
	"Path of a request to the ingress":            "runtime/addons/ingress/proxy.maxPathBytes",
	"Lines in the access log of an Ingress":       "runtime/addons/ingress/proxy.accessLogLines",
	"Cost of a bcrypt hash for the ingress":       "runtime/policy/routing.maxBcryptCost",
	"Answer of an authentication service":         "runtime/addons/ingress/proxy.maxAuthBodyBytes",

	"All values of a Secret or Config":                   "apis/v1.MaxData",
	"Keys of a Secret or Config":                         "apis/v1.MaxKeys",
	"Length of a key":                                    "apis/v1.maxKey",
	"Unpacked size of a mounted archive":                 "apis/v1.MaxArchiveBytes",
	"Size of a directory that apply uploads for Compose": "runtime/compose/upload.maxBytes",
	"Entries of such a directory":                        "runtime/compose/upload.maxEntries",
	"Entries of a mounted archive":                       "apis/v1.MaxArchiveEntries",

	"Completions of a Job":                    "apis/v1.MaxCompletions",
	"Parallel tasks of a Job":                 "apis/v1.MaxJobParallelism",
	"Jobs of a CronJob that run at once":      "apis/v1.MaxActiveRuns",
	"Finished jobs that a CronJob keeps":      "apis/v1.maxJobHistory",
	"Tasks of one run of a CronJob with node": "apis/v1.MaxRunTasks",

	"Size of a manifest file":                      "runtime/manifest.MaxFile",
	"Documents in a file":                          "runtime/manifest.MaxDocuments",
	"Manifest files in a directory":                "runtime/manifest.MaxFiles",
	"Size of a file that a manifest includes":      "runtime/manifest/loader.maxFile",
	"Objects that kustomize builds":                "runtime/manifest/loader.maxStagedObjects",
	"Items of a list or map for kustomize":         "runtime/manifest/loader.maxStagedItems",
	"Expanded size of a tree for kustomize":        "runtime/manifest/loader.maxStagedBytes",
	"Steps of kustomize":                           "runtime/manifest/loader.maxStagedSteps",
	"Size of all files that are read":              "runtime/manifest/loader.maxTotal",
	"Objects of a repository, a bundle or a kiosk": "apis/v1.MaxSetObjects",
	"Download of one git commit":                   "runtime/addons/gitops/git.maxFetched",

	"A Kubernetes file with its aliases expanded": "runtime/kubernetes.maxResolved",
	"References to variables in a container":      "runtime/kubernetes.maxExpanded",
	"Variables of all Kubernetes containers":      "runtime/kubernetes.maxVariables",
}

// statusOnly are exported limits of apis/v1 that bound what Warren itself records, so that users cannot exceed them.
var statusOnly = []string{"MaxDecidedPeriods", "MaxMissedRanges", "MaxReportedRuns"}

func page(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../../cmd/warrenctl/help/limits.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// constants returns the expressions of the constants of a package by name.
func constants(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, _ := filepath.Glob("../../../" + dir + "/*.go")
	all := map[string]string{}
	for _, file := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range f.Decls {
			if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.CONST {
				for _, s := range g.Specs {
					for i, v := range s.(*ast.ValueSpec).Values {
						all[s.(*ast.ValueSpec).Names[i].Name] = types.ExprString(v)
					}
				}
			}
		}
	}
	return all
}

var identifier = regexp.MustCompile(`[A-Za-z][\w.]*`)

// expand returns the expression of a constant, with those of the constants that it uses in their place.
func expand(all map[string]string, name string) string {
	return identifier.ReplaceAllStringFunc(all[name], func(used string) string {
		if all[used] == "" {
			return used
		}
		return "(" + expand(all, used) + ")"
	})
}

// value returns a product of constants. Durations are in seconds.
func value(t *testing.T, product string) int64 {
	t.Helper()
	result := int64(1)
	for name := range strings.SplitSeq(product, " * ") {
		dir, short, _ := strings.Cut(name, ".")
		text := strings.NewReplacer("time.Hour", "3600", "time.Second", "1", "meta.Duration", "").
			Replace(expand(constants(t, dir), short))
		v, err := types.Eval(token.NewFileSet(), nil, token.NoPos, text)
		if err != nil {
			t.Fatalf("%s = %q: %v", name, text, err)
		}
		n, _ := constant.Int64Val(v.Value)
		result *= n
	}
	return result
}

// figure parses a figure of the page, like 1,000 or 8 MiB.
func figure(text string) int64 {
	units := map[string]int64{"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
		"seconds": 1, "hour": 3600, "hours": 3600, "days": 24 * 3600, "years": 365 * 24 * 3600}
	number, unit, _ := strings.Cut(strings.ReplaceAll(text, ",", ""), " ")
	n, _ := strconv.ParseInt(number, 10, 64)
	return n * units[unit]
}

func TestHardLimits(t *testing.T) {
	_, text, _ := strings.Cut(page(t), "\n## Hard limits\n")
	seen := map[string]bool{}
	for _, m := range regexp.MustCompile(`(?m)^\| (.*?) \| (.*?) \|`).FindAllStringSubmatch(strings.ReplaceAll(text, "`", ""), -1) {
		subject, limit := m[1], m[2]
		name, known := enforcedBy[subject]
		seen[subject] = true
		if !known && subject != "Subject" {
			t.Errorf("no constant is named for the row %q", subject)
		} else if name != "" && figure(limit) != value(t, name) {
			t.Errorf("%s: the page says %s, but %s is %d", subject, limit, name, value(t, name))
		}
	}
	for subject := range enforcedBy {
		if !seen[subject] {
			t.Errorf("limits.md lacks the row %q", subject)
		}
	}
}

func TestEveryLimitOfTheKindsIsListed(t *testing.T) {
	listed := map[string]bool{}
	for _, name := range enforcedBy {
		listed[name] = true
	}
	for name := range constants(t, "apis/v1") {
		if strings.HasPrefix(name, "Max") && !listed["apis/v1."+name] && !slices.Contains(statusOnly, name) {
			t.Errorf("v1.%s needs a row in cmd/warrenctl/help/limits.md, and an entry in enforcedBy", name)
		}
	}
}

func TestRequirements(t *testing.T) {
	text := page(t)
	for pattern, name := range map[string]string{
		`At least (\d+ MiB)\.`:                 "runtime/node/check.minFree",
		`warns below (\d+ GiB)`:                "runtime/node/check.littleFree",
		`\| (\d+) to \d+ \| TCP`:               "apis/v1.FirstChosenPort",
		`\| \d+ to (\d+) \| TCP`:               "apis/v1.LastChosenPort",
		`room keeps ([\d,]+) or more`:          "runtime/store/etcd.defaultHistory",
		`warn from (\d+) %`:                    "runtime/store/etcd.quotaWarnPercent",
		`\| (\d+) and the next port`:           "runtime/host/network/wireguard.DefaultPort",
		`\| (\d+) \| TCP \| all nodes, inside`: "runtime/host.ImagePort",
	} {
		if m := regexp.MustCompile(pattern).FindStringSubmatch(text); m == nil || figure(m[1]) != value(t, name) {
			t.Errorf("%s is %d, but the page has %q for %s", name, value(t, name), m, pattern)
		}
	}
	mod, err := os.ReadFile("../../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	v1 := constants(t, "apis/v1")
	for _, want := range []string{
		"Go " + regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(string(mod))[1] + ",",
		"`" + strings.Trim(v1["DefaultTaskNetwork"], `"`) + "`", "`" + strings.Trim(v1["DefaultServiceNetwork"], `"`) + "`",
	} {
		if !strings.Contains(text, want) || want == "``" {
			t.Errorf("limits.md lacks %s", want)
		}
	}
}

func TestKernelModules(t *testing.T) {
	source, err := os.ReadFile("../../../runtime/host/network/loadbalancer/kernelcheck.go")
	if err != nil {
		t.Fatal(err)
	}
	needs := regexp.MustCompile(`\{"(nft?_\w+)",|\((Linux [\d.]+)\)"`).FindAllStringSubmatch(string(source), -1)
	if len(needs) == 0 {
		t.Error("found no features in kernelcheck.go")
	}
	for _, m := range needs {
		if !strings.Contains(page(t), m[1]+m[2]) {
			t.Errorf("limits.md lacks %s", m[1]+m[2])
		}
	}
}
