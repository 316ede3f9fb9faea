package dns

// rewriteBelow is the size up to which the file is always rewritten, as required by earlier releases, which do not read changes.
const rewriteBelow = 64 << 10
