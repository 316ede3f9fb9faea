package composename

import "warren.io/warren/apis/meta"

// OneOffLabel is "True" on the job of compose run, on its task, and on what was made only for it.
const OneOffLabel = "com.docker.compose.oneoff"

// IsOneOff reports whether an object has OneOffLabel.
func IsOneOff(o meta.Object) bool { return o.Meta().Labels[OneOffLabel] == "True" }
