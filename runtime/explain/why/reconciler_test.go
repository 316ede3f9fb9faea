package why_test

import (
	"warren.io/warren/controllers/reconciler"
	"warren.io/warren/controllers/scheduler"
	"warren.io/warren/runtime/explain/why"
)

func init() { why.Reconciler, why.Scheduler = reconciler.Controller{}, scheduler.Controller{} }
