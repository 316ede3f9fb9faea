package guard

import (
	"encoding/json"
	"strings"
	"testing"

	"warren.io/warren/runtime/node/api"
)

// Installed programs of every age read and write these. Add to the texts, but never change them.
func TestFormatsAreFrozen(t *testing.T) {
	const program = `"attempt":"a","image":"i","version":"1.2","built":"2026-01-02T03:04:05Z","dir":"d","sha256":"0",` +
		`"rollbackTo":"1.0"`
	const state = `{"format":1,"confirmed":{` + program + `},"staged":{` + program + `},"trial":{` + program +
		`,"probation":"30s","passed":true,"boot":"b","resets":1},` +
		`"setback":{"attempt":"a","message":"m","withdrawn":true,"blame":3}}`
	for text, value := range map[string]any{
		state: &stateFile{},
		`{"protocol":1,"installed":"/usr/bin/warren","base":{` + program + `},"pipe":3}`: &launch{},
		`{"event":"alive","problem":"p","cutOff":true,"passed":true,"key":""}`:           &message{},
	} {
		err := json.Unmarshal([]byte(`{"later":[1],`+text[1:]), value)
		if got, _ := json.Marshal(value); err != nil || string(got) != text {
			t.Errorf("got  %s, %v\nwant %s", got, err, text)
		}
	}
	got := strings.Join([]string{
		DirIn("").path(stateName), markerName, launchVariable, api.KeyVariable, api.SocketVariable, api.RestartedVariable,
		string(eventAlive), string(eventConfirmed), string(eventRestart), string(eventStop), string(eventError),
	}, " ")
	const want = "programs/state.json upgraded WARREN_LAUNCH WARREN_HANDOVER WARREN_SOCKET_LEFT WARREN_STARTED_ANEW " +
		"alive confirmed restart stop error"
	if got != want {
		t.Errorf("names = %s, want %s", got, want)
	}
}
