# Generates and applies a migration, pushes a change, and reads the schema back.
# npm: drizzle-kit@0.31.11 drizzle-orm@0.45.4 pg@8
cat >drizzle.config.json <<END
{"dialect": "postgresql", "schema": "schema.ts", "out": "drizzle", "dbCredentials": {"url": "$DATABASE_URL"}}
END
cat >schema.ts <<'END'
import { index, integer, jsonb, pgEnum, pgTable, serial, text, timestamp } from 'drizzle-orm/pg-core';

export const state = pgEnum('state', ['draft', 'sold']);
export const authors = pgTable('authors', { id: serial().primaryKey(), name: text().notNull().unique() });
export const books = pgTable('books', {
  id: integer().primaryKey().generatedAlwaysAsIdentity(),
  author: integer().references(() => authors.id, { onDelete: 'cascade' }),
  state: state().default('draft'),
  added: timestamp().defaultNow(),
  // tags: jsonb(),
}, book => [index('by_author').on(book.author, book.added.desc())]);
END
drizzle-kit generate
drizzle-kit migrate
sed -i 's|// ||' schema.ts
drizzle-kit push
rows 'SELECT count(tags) FROM books' 0
drizzle-kit push --verbose | tee pushed
grep 'No changes detected' pushed
drizzle-kit pull
grep by_author drizzle/schema.ts
