<?php
// PHP's PDO, and Doctrine's DBAL on it: prepared statements, a scrolling cursor, and a schema that is made, read back and changed.
require "Doctrine/DBAL/autoload.php";

function expect($expected, $found)
{
    $expected === $found or throw new Exception("expected " . json_encode($expected) . ", found " . json_encode($found));
}

$dbal = Doctrine\DBAL\DriverManager::getConnection(["driver" => "pdo_pgsql", "user" => "postgres", "dbname" => getenv("PGDATABASE")]);
$manager = $dbal->createSchemaManager();
$schema = new Doctrine\DBAL\Schema\Schema([], [], $manager->createSchemaConfig());
$authors = $schema->createTable("authors");
$authors->addColumn("id", "integer", ["autoincrement" => true]);
$authors->addColumn("name", "string", ["length" => 40, "default" => "nobody", "comment" => "as called"]);
$authors->addColumn("active", "boolean", ["default" => true]);
$authors->addColumn("photo", "blob", ["notnull" => false]);
$authors->setPrimaryKey(["id"])->addUniqueIndex(["name"]);
$books = $schema->createTable("books");
$books->addColumn("author", "integer");
$books->addForeignKeyConstraint("authors", ["author"], ["id"], ["onDelete" => "CASCADE"]);
array_map($dbal->executeStatement(...), $schema->toSql($dbal->getDatabasePlatform()));

$pdo = $dbal->getNativeConnection();
$add = $pdo->prepare("INSERT INTO authors (name, active, photo) VALUES (:name, :active, :photo)");
$pdo->beginTransaction();
foreach (["ada", "grace", "alan"] as $name) {
    $add->bindValue("name", $name);
    $add->bindValue("active", $name !== "alan", PDO::PARAM_BOOL);
    $add->bindValue("photo", "\0$name", PDO::PARAM_LOB);
    $add->execute();
}
expect("3", $pdo->lastInsertId());
$pdo->commit();
try {
    expect("an error", $add->execute());
} catch (PDOException $error) {
    expect("23505", $error->getCode());
}
$rows = $pdo->prepare("SELECT name, active, photo FROM authors ORDER BY id", [PDO::ATTR_CURSOR => PDO::CURSOR_SCROLL]);
$rows->execute();
[$name, $active, $photo] = $rows->fetch(PDO::FETCH_NUM, PDO::FETCH_ORI_LAST);
expect(["alan", false, "\0alan"], [$name, $active, stream_get_contents($photo)]);
expect("grace", $rows->fetch(PDO::FETCH_NUM, PDO::FETCH_ORI_PRIOR)[0]);
expect(["authors", "varchar"], [$rows->getColumnMeta(0)["table"], $rows->getColumnMeta(0)["native_type"]]);
$rows = null;
$pdo->pgsqlCopyFromArray("books", ["1", "2"]);
expect(["1\n", "2\n"], $pdo->pgsqlCopyToArray("books"));

$pending = fn () => $manager->createComparator()->compareSchemas($manager->introspectSchema(), $schema)->toSql($dbal->getDatabasePlatform());
expect([], $pending());
$authors->getColumn("name")->setLength(80);
$books->addColumn("price", "decimal", ["precision" => 8, "scale" => 2, "default" => "1.50"]);
$manager->migrateSchema($schema);
expect([], $pending());
expect(["1.50", "1.50"], $dbal->fetchFirstColumn("SELECT price FROM books"));
echo PHP_VERSION, "\n";
