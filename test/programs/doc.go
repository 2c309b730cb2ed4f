// Package programs holds today's Go API and Python package against the released versions: programs that were written for them build and run
// unchanged, nothing that they could name is gone or has another type, and the values that they have stored are read as they were written.
// Commands, flags and metrics keep their names too.
package programs

// public are the packages that programs of users import. Their import paths and all that they export stay.
var public = []string{"statefun", "statefun/statefuntest", "embedded", "module"}

// deprecated are the import paths of packages that are now in internal. They have only the types that the public packages show.
var deprecated = []string{"protocol", "wording"}
