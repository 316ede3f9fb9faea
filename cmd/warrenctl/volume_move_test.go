package warrenctl

// movedBetween is the test of a move: it takes several machines.
const movedBetween = "e2e/cluster/moves_e2e_test.go:TestVolumeMoves"

func init() {
	for _, flag := range []string{" --no-wait", " --timeout"} {
		proven["volume move"+flag] = movedBetween
	}
}
