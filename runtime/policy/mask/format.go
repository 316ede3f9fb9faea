package mask

// storedMistake is how release 0.2.4 quoted a number that a schema had refused. Events and statuses may still have that.
const storedMistake = `(?:exclusiveM|multipleOf)\w*: got `
