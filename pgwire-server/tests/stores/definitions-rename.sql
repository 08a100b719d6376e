-- Renames what the definitions of definitions.sql use, but nothing that definitions-read.sql names.
alter table app.box rename weight to mass;
alter table app.box rename label to "Label";
alter table app.box rename id to number;
alter table app.box add id text;
alter table app.box rename to shelf;
alter table public.shelf rename place to box_id;
alter sequence app.numbers rename to counter;
alter function app.twice rename to doubled;
alter type app.size rename value 'small' to 'tiny';
alter type app.size rename to bulk;
alter schema app rename to "o'clock";
