package alerts

import "testing"

func TestEachSetbackOfAnUpgradeIsPosted(t *testing.T) {
	inSite(t, plain, func(t *testing.T, s *site) {
		for _, status := range []string{
			`"attempt":"a","waiting":{"reason":"Window"}`,
			`"attempt":"a","waiting":{"reason":"Refused"}`,
			`"attempt":"a","phase":"RollingBack","failure":{"node":"x"}`,
			`"attempt":"a","phase":"RolledBack","failure":{"node":"x"}`,
			`"attempt":"b","phase":"RolledBack","failure":{"node":"x"}`,
			`"attempt":"c","phase":"Unconfirmed","waiting":{"reason":"Confirmation"}`,
		} {
			s.put(decode(t, "Upgrade", "warren", `"spec":{"version":"0.3"},"status":{`+status+`}`))
		}
		const about = " Upgrade Upgrade/warren "
		s.hears("Failure"+about+"Refused a", "Failure"+about+"Failed a", "Failure"+about+"Failed b",
			"Recovery"+about+"Recovered c")
	})
}
