// Go's database/sql with lib/pq: a pool under contention, prepared statements, COPY, column types, a cancelled query.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"runtime"
	"sync"
	"time"

	"github.com/lib/pq"
)

func must[T any](value T, err error) T {
	expect(nil, err)
	return value
}

func expect(expected, found any) {
	if !reflect.DeepEqual(expected, found) {
		panic(fmt.Sprintf("expected %v, found %v", expected, found))
	}
}

func main() {
	db := must(sql.Open("postgres", "sslmode=disable"))
	must(db.Exec("CREATE TABLE things (id int PRIMARY KEY, name varchar(20), n bigint DEFAULT 0, at timestamptz, tags text[], raw bytea)"))
	at := time.Date(2024, 2, 29, 12, 0, 0, 5000, time.FixedZone("", 3600))
	load := must(db.Begin())
	rows := must(load.Prepare(pq.CopyIn("things", "id", "name", "at", "tags", "raw")))
	for id := 0; id < 100; id++ {
		must(rows.Exec(id, "tab\t", at, pq.Array([]string{"a,b", ""}), []byte{0, 255}))
	}
	expect(int64(100), must(must(rows.Exec()).RowsAffected()))
	expect(nil, load.Commit())

	var name string
	var when time.Time
	var tags []string
	var raw []byte
	expect(nil, db.QueryRow("SELECT name, at, tags, raw FROM things WHERE id = $1", 7).Scan(&name, &when, pq.Array(&tags), &raw))
	expect([]any{"tab\t", true, []string{"a,b", ""}, []byte{0, 255}}, []any{name, when.Equal(at), tags, raw})
	none := must(db.Query("SELECT name FROM things WHERE id = ANY($1)", pq.Array([]int{-1})))
	length, _ := must(none.ColumnTypes())[0].Length()
	expect([]any{int64(20), false}, []any{length, none.Next()})
	_, err := db.Exec("INSERT INTO things (id) VALUES ($1)", 7)
	expect("unique_violation", err.(*pq.Error).Code.Name())

	var workers sync.WaitGroup
	for worker := 0; worker < 8; worker++ {
		workers.Add(1)
		go func() {
			defer workers.Done()
			for round := 0; round < 5; round++ {
				block := must(db.BeginTx(context.Background(), &sql.TxOptions{Isolation: sql.LevelReadCommitted}))
				var n int
				expect(nil, block.QueryRow("SELECT n FROM things WHERE id = 0 FOR UPDATE").Scan(&n))
				must(block.Exec("UPDATE things SET n = $1 WHERE id = 0", n+1))
				expect(nil, block.Commit())
			}
		}()
	}
	workers.Wait()
	var sum int
	expect(nil, db.QueryRow("SELECT sum(n) FROM things").Scan(&sum))
	expect(40, sum)

	soon, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, err = db.ExecContext(soon, "SELECT pg_sleep(60)")
	expect("query_canceled", err.(*pq.Error).Code.Name())
	fmt.Println(runtime.Version())
}
