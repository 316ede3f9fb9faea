package resource

import "github.com/urfave/cli/v2"

// OnConflict is the name of OnConflictFlag.
const OnConflict = "on-conflict"

// OnConflictFlag returns the flag of the verbs that upload directories.
func OnConflictFlag() cli.Flag {
	return &cli.StringFlag{Name: OnConflict, Usage: "where both you and tasks have changed a mounted file: keep theirs, or overwrite it"}
}
