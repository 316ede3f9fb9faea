package composename

import (
	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// OneOffLabel is "True" on the job of compose run, on its task, and on what was made only for it.
const OneOffLabel = "com.docker.compose.oneoff"

// IsOneOff reports whether an object has OneOffLabel.
func IsOneOff(o meta.Object) bool { return o.Meta().Labels[OneOffLabel] == "True" }

// WritesBeside reports whether two tasks may write a local SingleWriter volume at once, since one is of compose run. A
// migration or a console works beside its service, as in Docker. ManyWriters would allow two servers from then on.
func WritesBeside(a, b *v1.Task) bool {
	isOfRun := func(t *v1.Task) bool { return t.Spec.Job != "" && IsOneOff(t) }
	return isOfRun(a) || isOfRun(b)
}
