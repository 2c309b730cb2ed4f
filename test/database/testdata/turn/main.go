// Turn answers the call on its standard input, with the driver and the database that its arguments
// name. A test builds it with the SDK of a release.
package main

import (
	"database/sql"
	"log"
	"net/http"
	"net/http/httptest"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "modernc.org/sqlite"

	"github.com/statefun-kafka/statefun-kafka/statefun"
)

func main() {
	db, err := sql.Open(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	store := func(ctx *statefun.Context, records []statefun.Record[int64]) error {
		return statefun.Once(ctx, db, records, func(tx statefun.Tx, fresh []statefun.Record[int64]) error {
			for _, r := range fresh {
				if _, err := tx.Exec("INSERT INTO numbers VALUES ($1)", r.Value); err != nil {
					return err
				}
			}
			return nil
		})
	}
	handler, err := statefun.NewHandler(statefun.Batches[int64]{Message: statefun.Int64, Handle: store}.Function("t/store"))
	if err != nil {
		log.Fatal(err)
	}
	answer := httptest.NewRecorder()
	if handler.ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/", os.Stdin)); answer.Code != http.StatusOK {
		log.Fatal(answer.Body)
	}
}
