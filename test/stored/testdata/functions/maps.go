package main

import (
	"fmt"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

var (
	shelf = statefun.MapOf("shelf", statefun.JSON[item]("plain/Item"))
	loans = statefun.MapBy[int64]("loans", statefun.JSON[string]("plain/Name"), statefun.ExpireAfterWrite(soon))
)

func init() {
	functions = append(functions, statefun.Function{
		Type: "plain/maps", States: []statefun.State{shelf, loans}, Invoke: statefun.ByType(statefun.On(command, shelve)),
	})
}

// shelve adds an entry, and says what the maps had before.
func shelve(ctx *statefun.Context, name []byte) error {
	items, err := shelf.Range(ctx, statefun.Range{Limit: 10})
	if err != nil {
		return err
	}
	lent, err := loans.Range(ctx, statefun.Range{Limit: 10})
	if err != nil {
		return err
	}
	say(ctx, fmt.Sprint(items, lent))
	shelf.Set(ctx, string(name), item{string(name), []int64{int64(len(items))}})
	loans.Set(ctx, -int64(len(items)), string(name))
	return nil
}
