package compose

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
	"warren.io/warren/runtime/manifest"
)

// missing is a variable without a value, and the place of its first use.
type missing struct {
	name string
	at   manifest.Problem
}

// CheckAllSet refuses the variables without a value, since an empty text may replace a password. It lets them pass if they
// change nothing, as in a service whose profile is not enabled. Whoever only selects a project's objects need not call it.
func (p *Project) CheckAllSet(ctx context.Context) error {
	if len(p.missing) == 0 {
		return nil
	}
	o := p.options
	o.OnInclude, o.OnExtend = nil, nil
	empty, err := Load(ctx, p.files, o)
	if err != nil {
		return err
	}
	var problems []manifest.Problem
	for _, v := range p.missing {
		o.Env = append(slices.Clip(o.Env), v.name+"="+manifest.Mask)
		v.at.Reason = fmt.Sprintf("$%[1]s is not set; set it in the environment or in .env, or write ${%[1]s:-} if it may be empty", v.name)
		problems = append(problems, v.at)
	}
	filled, err := Load(ctx, p.files, o)
	if err == nil && reflect.DeepEqual(empty.Objects, filled.Objects) && reflect.DeepEqual(empty.Builds, filled.Builds) {
		return nil
	}
	return &manifest.Problems{List: problems}
}

// PassedWithoutValue returns the variables that a service names without a value, and that nothing sets. Its tasks lack them.
func (p *Project) PassedWithoutValue(service meta.Key) (names []string) {
	if service.Kind != v1.ServiceKind.Name {
		return nil
	}
	env := p.project.Services[p.written[service.Name]].Environment
	return slices.DeleteFunc(meta.SortedKeys(env), func(name string) bool { return env[name] != nil })
}
