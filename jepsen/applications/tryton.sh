# Initializes the ERP's database with a module, and creates and searches parties.
# pip: trytond==8.2.5 trytond-party proteus psycopg[binary,pool]
export TRYTOND_DATABASE__URI=${DATABASE_URL%/*}/ TRYTONPASSFILE=password
echo test-password >password
trytond-admin -d "$PGDATABASE" --all -u party --activate-dependencies --email ann@example.com
python - <<'END'
import os
from proteus import Model, config

config.set_trytond(os.environ["DATABASE_URL"])
Party = Model.get("party.party")
for name in ["Pear growers", "Apple growers"]:
    Party(name=name).save()
assert [party.code for party in Party.find([("name", "ilike", "apple%")])] == ["2"]
END
