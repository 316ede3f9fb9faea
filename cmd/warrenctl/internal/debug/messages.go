package debug

import "warren.io/warren/apis/meta"

// taskOutput matches a log line in an answer of why, which begins with "it" or the name of a container. The form is
// part of the protocol: nodes mark log lines in no other way.
var taskOutput = meta.Pattern(`^\s*\S+ wrote: `)
