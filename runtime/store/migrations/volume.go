package migrations

import (
	"slices"

	"warren.io/warren/apis/meta"
	v1 "warren.io/warren/apis/v1"
)

// dropDamageCondition removes the condition with which release 0.2.3 reported a finding of the scrub for an hour. Nothing
// would end it any more. The event of the finding stays.
func dropDamageCondition(v *v1.Volume) {
	isDamage := func(c meta.Condition) bool { return c.Type == "DataDamaged" }
	v.Status.Conditions = slices.DeleteFunc(v.Status.Conditions, isDamage)
}
