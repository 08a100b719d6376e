# Ruby's pg: type maps that are read from the catalog, COPY, binary results, rows one by one, a pipeline.
require "pg"

def expect(expected, found) = expected == found || raise("expected #{expected.inspect}, found #{found.inspect}")

connection = PG.connect
connection.type_map_for_results = PG::BasicTypeMapForResults.new(connection)
connection.type_map_for_queries = PG::BasicTypeMapForQueries.new(connection)
connection.exec("CREATE TABLE things (id int PRIMARY KEY, name text, sizes int[], data jsonb, at timestamptz, yes bool)")
row = [1, "ünï", [[1, 2], [3, nil]], { "k" => 1.5 }, Time.utc(2024, 2, 29, 12), true]
connection.prepare("add", "INSERT INTO things VALUES ($1, $2, $3, $4, $5, $6) RETURNING *")
expect [23, 25, 1007], (0..2).map { |at| connection.describe_prepared("add").paramtype(at) }
expect [row], connection.exec_prepared("add", row).values

connection.copy_data("COPY things (id, name) FROM STDIN", PG::TextEncoder::CopyRow.new) do
  (2..20).each { |id| connection.put_copy_data([id, "tab\t#{id}"]) }
end
expect [[2, "tab\t2"]], connection.exec_params("SELECT id, name FROM things WHERE id = $1", [2], 1).values
begin
  connection.transaction { connection.exec("DELETE FROM things WHERE id > 1; UPDATE things SET id = NULL") }
  raise "a NULL was accepted"
rescue PG::NotNullViolation => error
  expect "id", error.result.error_field(PG::PG_DIAG_COLUMN_NAME)
end

connection.send_query("SELECT id FROM things ORDER BY id")
connection.set_single_row_mode
expect (1..20).to_a, connection.get_result.stream_each_row.map(&:first)
connection.discard_results

# What follows an error is skipped up to the next synchronization, and what went before is rolled back.
connection.enter_pipeline_mode
["DELETE FROM things", "SELECT 1 / 0", "SELECT 1"].each { |statement| connection.send_query_params(statement, []) }
connection.pipeline_sync
statuses = Array.new(7) { connection.get_result&.result_status }.compact
expect [PG::PGRES_COMMAND_OK, PG::PGRES_FATAL_ERROR, PG::PGRES_PIPELINE_ABORTED, PG::PGRES_PIPELINE_SYNC], statuses
connection.exit_pipeline_mode
expect 20, connection.exec("SELECT count(*) FROM things").getvalue(0, 0)
puts PG::VERSION
