package migrations

// All are the migrations, ordered by the last release that wrote the old shape. None is ever removed.
var All = List{
	{through: "0.2", store: dropOutdatedSets},
	ofKind("0.2.3", parseSetTexts),
	ofKind("0.2.3", moveTriedRun),
	ofKind("0.2.3", dropDamageCondition),
	ofKind("0.2.6", unmarkRules),
}
