package sites

import (
	"cmp"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"warren.io/warren/cmd/warrenctl/internal/ctl"
)

var (
	// reference has the syntax of variables in manifests: ${NAME}, ${NAME:-default}, and $${NAME} for the text itself.
	reference = regexp.MustCompile(`(\$?)\$\{([A-Za-z_][\w.-]*)(:-[^}]*)?\}`)
	// secretColumn matches the names of the columns whose values are never printed.
	secretColumn = regexp.MustCompile(`KEY|PASS|SECRET|TOKEN|CREDENTIAL`)
)

// minMasked is the length below which a value would be found in too many other words.
const minMasked = 4

// siteValues is what a verb gets from the line of a site's first box.
type siteValues struct {
	variables map[string]string // without the empty cells
	env       map[string]string // the column of each environment variable
	mask      *strings.Replacer
	line      ctl.ListLine
	refusal   error
}

// valuesOfSites fails for a column that the flags --env or the verb need and the list lacks.
func valuesOfSites(list fleetList, envFlags, verb []string) (map[string]siteValues, error) {
	isColumn := func(name string) bool {
		return name == "SITE" || variableName.MatchString(name) && slices.Contains(list.columns, name)
	}
	env := map[string]string{}
	for _, text := range envFlags {
		name, column, _ := strings.Cut(text, "=")
		if !variableName.MatchString(name) || !isColumn(column) { // the text may be a password
			return nil, ctl.Usagef("--env: write NAME=COLUMN, with a column of the list in capitals")
		}
		env[name] = column
	}
	for _, found := range reference.FindAllStringSubmatch(strings.Join(verb, "\n"), -1) {
		if isNeeded := found[1] == "" && found[3] == ""; isNeeded && !isColumn(found[2]) {
			return nil, ctl.Usagef("the list has no column for %s; write $%[1]s for the literal text", found[0])
		}
	}
	all := map[string]siteValues{}
	for _, x := range list.rows {
		if x.role == "" {
			v := siteValues{variables: map[string]string{"SITE": x.site}, env: env, line: x.listLine(), refusal: x.refusal}
			maps.Copy(v.variables, x.values)
			v.mask = maskOf(x.values, slices.Collect(maps.Values(env)))
			all[x.site] = v
		}
	}
	return all, nil
}

// maskOf hides the values that a diff or an error would otherwise print.
func maskOf(values map[string]string, alsoSecret []string) *strings.Replacer {
	var secrets, pairs []string
	for column, value := range values {
		if secretColumn.MatchString(column) || slices.Contains(alsoSecret, column) {
			secrets = append(secrets, strings.Split(value, "\n")...)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may begin with another
	for _, secret := range secrets {
		if len(secret) >= minMasked {
			quoted := strconv.Quote(secret) // as errors have it
			pairs = append(pairs, quoted[1:len(quoted)-1], "***", secret, "***")
		}
	}
	return strings.NewReplacer(pairs...)
}

// fill replaces the variables in arguments. It fails if these or the environment need a cell that is empty, or if
// the line is refused.
func (v siteValues) fill(args []string) (_ []string, err error) {
	if v.refusal != nil {
		return nil, v.refusal
	}
	need := func(column string) string {
		if v.variables[column] == "" {
			err = errors.New(v.line.SayEmpty(column))
		}
		return v.variables[column]
	}
	for _, column := range v.env {
		need(column)
	}
	filled := ctl.Collect(args, func(arg string) string {
		return reference.ReplaceAllStringFunc(arg, func(text string) string {
			switch found := reference.FindStringSubmatch(text); {
			case found[1] != "":
				return text[1:]
			case found[3] != "":
				return cmp.Or(v.variables[found[2]], strings.TrimPrefix(found[3], ":-"))
			default:
				return need(found[2])
			}
		})
	})
	return filled, err
}

// getenv returns the environment of the verb. It exists only in this process, so no other program can read it.
func (v siteValues) getenv(inherited func(string) string) func(string) string {
	return func(name string) string {
		if column, ok := v.env[name]; ok {
			return v.variables[column]
		}
		return inherited(name)
	}
}
