# Active Record: migrations under its advisory lock, associations, fixtures, and a schema that is dumped and loaded again.
require "active_record"
require "active_record/fixtures"
require "fileutils"
require "stringio"

def expect(expected, found) = expected == found || raise("expected #{expected.inspect}, found #{found.inspect}")

def write(path, text)
  FileUtils.mkdir_p(File.dirname(path))
  File.write(path, text)
end

def dump = ActiveRecord::SchemaDumper.dump(ActiveRecord::Base.connection, StringIO.new).string

write "migrate/1_create_all.rb", <<~END
  class CreateAll < ActiveRecord::Migration[6.1]
    def change
      create_table :users, comment: "who writes" do |t|
        t.string :name, null: false, limit: 30, index: { unique: true }
        t.decimal :fee, precision: 8, scale: 2, default: 0
        t.jsonb :data, default: {}
        t.integer :lock_version
        t.timestamps default: -> { "CURRENT_TIMESTAMP" }
      end
      create_table :posts do |t|
        t.references :user, foreign_key: { on_delete: :cascade }
        t.text :title
        t.string :tags, array: true, default: []
        t.interval :took
      end
    end
  end
END
write "migrate/2_change_posts.rb", <<~END
  class ChangePosts < ActiveRecord::Migration[6.1]
    def change
      rename_table :posts, :articles
      add_column :articles, :stars, :integer, default: 0, null: false
      add_index :articles, :stars, order: { stars: :desc }, where: "stars > 0"
      add_check_constraint :articles, "stars >= 0", name: "no_debt"
    end
  end
END
write "fixtures/articles.yml", "first:\n  user: ada\n  title: First\n  tags: [a, b]\n"
write "fixtures/users.yml", "ada:\n  name: ada\n"

class User < ActiveRecord::Base
  has_many :articles
end

class Article < ActiveRecord::Base
  belongs_to :user
  attribute :took, :interval
end

ActiveRecord::Base.establish_connection(adapter: "postgresql", database: ENV["PGDATABASE"])
ActiveRecord::Migration.verbose = false
migrations = ActiveRecord::MigrationContext.new("migrate", ActiveRecord::SchemaMigration)
migrations.migrate
# The articles come first: it disables the foreign keys meanwhile.
ActiveRecord::FixtureSet.create_fixtures("fixtures", %w[articles users])

ada = User.find_by!(name: "ada")
ada.articles.create!(title: "Second", took: 90.minutes)
expect [["First", nil], ["Second", 90.minutes]], User.eager_load(:articles).first.articles.sort_by(&:title).pluck(:title, :took)
expect({ "ada" => 1 }, User.joins(:articles).where("? = ANY (articles.tags)", "b").group(:name).count)
ada.with_lock { ada.update!(data: { "city" => "London" }) }
User.upsert_all([{ name: "ada", fee: 5 }, { name: "grace", fee: 6 }], unique_by: :name)
expect [11, 1], [User.sum(:fee), User.where("data @> ?", { city: "London" }.to_json).count]
User.transaction do
  User.transaction(requires_new: true) { Article.create!(user_id: 1) }
  raise "an article without a user was accepted"
rescue ActiveRecord::InvalidForeignKey
  ada.reload.destroy!
end
expect 0, Article.count

schema = dump
['t.string "name", limit: 30, null: false', 'default: -> { "CURRENT_TIMESTAMP" }', 'order: :desc, where: "(stars > 0)"',
 't.check_constraint "stars >= 0"', 'add_foreign_key "articles", "users", on_delete: :cascade', 'comment: "who writes"'].each do |line|
  schema.include?(line) || raise("#{line} is missing in #{schema}")
end
write "schema.rb", schema
load "./schema.rb"
expect schema, dump
ActiveRecord::Base.connection.truncate_tables("users", "articles")
migrations.migrate(0)
expect %w[ar_internal_metadata schema_migrations], ActiveRecord::Base.connection.tables.sort
puts ActiveRecord.version
