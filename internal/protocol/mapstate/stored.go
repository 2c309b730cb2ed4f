package mapstate

import (
	"errors"
	"fmt"
)

// These checks are for what operators write, through a worker or into the changelog of a stopped
// application. The stored type is empty if the state does not exist. The caller names the state.

// CheckPlainWrite refuses to write a map as one value. The head of a map would bring cleared entries
// back, and any other value would drop all entries.
func CheckPlainWrite(storedType, writtenType string) error {
	switch {
	case IsType(storedType):
		return errors.New("the state is a map, and would lose all its entries: write each entry with its key, or delete the map first")
	case IsAnyType(writtenType):
		return fmt.Errorf("%s is the type of a map, and not of a value: write each entry with its key", writtenType)
	}
	return nil
}

// CheckEntryWrite refuses an entry for any state but a map of its own types.
func CheckEntryWrite(storedType, mapType string) error {
	_, entryType := SplitType(mapType)
	switch {
	case !IsType(mapType) || entryType == "":
		return fmt.Errorf("an entry needs the type of its map, %s, and has %q", Type("KEY", "ENTRY"), mapType)
	case storedType != "" && storedType != mapType:
		return fmt.Errorf("the state has type %s, and the entry is for %s: correct the types, or delete the state first", storedType, mapType)
	}
	return CheckPlainWrite("", entryType)
}
