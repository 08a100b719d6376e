select tableoid::regclass, label from shelves where label = '(Books)'::label;
select label from shelves where label < '(c)'::label order by label;
with new as (insert into shelves values ('(Cars)') returning tableoid) select tableoid::regclass from new;
select tableoid::regclass, query from searches where query in ('a', 'b', 'd') order by query::text;
select letter, lower(letter), upper(letter), initcap(letter || 'x') from letters order by letter;
\c plain;
select name, name = 'émile' from names where name = 'ÉMILE';
select name, similarity(note, 'éléphants') from names where note % 'éléphants';
select tableoid::regclass, name from hashed where name in ('À', 'É', 'Î', 'Ö', 'ü') order by name;
