# Creates a project and a ticket, and serves its reports, search and timeline.
# pip: trac==1.6 setuptools<80 psycopg2-binary
trac-admin project initenv Orchard "${DATABASE_URL/postgresql/postgres}"
python -c '
from trac.env import Environment
from trac.ticket.model import Ticket
ticket = Ticket(Environment("project"))
ticket.populate({"summary": "Ripe pears", "reporter": "ann", "status": "new"})
ticket.insert()
ticket.save_changes("ann", "Pick them")
'
serve /wiki tracd -s -b 127.0.0.1 -p "$HTTP_PORT" project
for page in /ticket/1 /report/1 '/search?q=pick' '/query?status=new' /timeline; do
  http "$page" | grep -c 'Ripe pears'
done
