# Perl's DBD::Pg: placeholders, arrays, savepoints, COPY, and DBI's methods for the catalog.
use v5.36;
use DBI;

sub expect ($expected, @found) { $expected eq "@found" or die "expected $expected, found @found at line " . (caller)[2] }
sub column ($rows, $name) { map { $_->{$name} } $rows->fetchall_arrayref({})->@* }

my $db = DBI->connect("dbi:Pg:", "", "", { RaiseError => 1, PrintError => 0, AutoCommit => 0 });
$db->do("CREATE TABLE authors (id serial PRIMARY KEY, name varchar(40) NOT NULL UNIQUE, sizes int[])");
$db->do("CREATE TABLE books (id serial PRIMARY KEY, author int REFERENCES authors)");
my $add = $db->prepare("INSERT INTO authors (name, sizes) VALUES (?, ?)");
$add->execute("name $_", [$_, 0]) for 1 .. 5;
expect 5, $db->last_insert_id(undef, "public", "authors", undef);
expect "3 0", $db->selectrow_array("SELECT sizes FROM authors WHERE name = ?", undef, "name 3")->@*;

$db->pg_savepoint("before");
eval { $add->execute("name 1", undef) };
expect 23505, $db->state;
$db->pg_rollback_to("before");
$db->do("COPY books (author) FROM STDIN");
$db->pg_putcopydata("$_\n") for 1 .. 3;
$db->pg_putcopyend;
$db->commit;
expect "1 3", $db->ping, $db->selectrow_array("SELECT count(*) FROM books");

expect "authors books", column($db->table_info(undef, "public", "%", "TABLE"), "TABLE_NAME");
expect "integer character varying(40) integer[]", column($db->column_info(undef, "public", "authors", "%"), "pg_type");
expect "id", $db->primary_key(undef, "public", "authors");
expect "author", column($db->foreign_key_info(undef, undef, "authors", undef, undef, "books"), "FK_COLUMN_NAME");
expect "name id", column($db->statistics_info(undef, "public", "authors", 1, 0), "COLUMN_NAME");
$db->disconnect;
say $DBD::Pg::VERSION;
