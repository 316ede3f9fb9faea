package release

// RollbackTo is Statement.RollbackTo for this program. Raise it when the program stores something that an older
// release cannot read, and that cannot wait until the upgrade is confirmed.
const RollbackTo = "0.2.2"
