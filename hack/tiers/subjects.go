package main

import (
	"cmp"
	_ "embed"
	"fmt"
	"path"
	"slices"
	"strings"
)

//go:embed subjects.txt
var subjectsFile string

// centralSubjects are those on which every test on real nodes may depend. That is assumed of a package without a subject, too.
var centralSubjects = strings.Fields("apis store api control node machine pki")

// otherSubjects have tests of their own.
var otherSubjects = strings.Fields(`rollouts jobs containers images logs volumes backups network ingress manifest customkinds
	gitops upgrades sites alerts ui`)

// partOf has the folders that belong to a subject of another name.
var partOf = map[string]string{
	"reconciler": "rollouts", "scheduler": "rollouts", "rollback": "rollouts", "trials": "rollouts", "tasks": "containers",
	"vip": "network", "floating": "network", "fences": "network", "logship": "logs", "deltas": "images", "jobplan": "jobs",
	"compose": "manifest", "kubernetes": "manifest", "bundle": "gitops", "backup": "backups", "volumebackup": "backups",
}

func isSubject(name string) bool {
	return slices.Contains(centralSubjects, name) || slices.Contains(otherSubjects, name)
}

// subjectOf returns the last subject that the path of a package names, or "".
func subjectOf(pkg string) string {
	for _, folder := range slices.Backward(strings.Split(pkg, "/")) {
		if name := cmp.Or(partOf[folder], folder); isSubject(name) {
			return name
		}
	}
	return ""
}

func isCentral(pkg string) bool { return !slices.Contains(otherSubjects, subjectOf(pkg)) }

// isTooling reports whether a package is no part of what users get.
func isTooling(pkg string) bool {
	return strings.HasPrefix(pkg, "hack/") || strings.HasPrefix(pkg, "e2e/")
}

// assignment is a line of subjects.txt.
type assignment struct {
	subject string // or a path
	files   []string
}

// parseSubjects reads subjects.txt. It replaces the patterns by the test files that they match.
func parseSubjects(text string, testFiles []string) (all []assignment, err error) {
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if len(words) < 3 {
			return nil, fmt.Errorf("hack/tiers/subjects.txt:%d: want SUBJECT PACKAGE FILE..., got %q", i+1, line)
		}
		a := assignment{subject: words[0]}
		for _, pattern := range words[2:] {
			matches := slices.DeleteFunc(slices.Clone(testFiles), func(file string) bool {
				short := strings.TrimSuffix(strings.TrimSuffix(file, "_test.go"), "_e2e")
				ok, _ := path.Match(path.Join(words[1], pattern), short)
				return !ok
			})
			if len(matches) == 0 {
				return nil, fmt.Errorf("hack/tiers/subjects.txt:%d: %s has no test file %s", i+1, words[1], pattern)
			}
			a.files = append(a.files, matches...)
		}
		all = append(all, a)
	}
	return all, nil
}
