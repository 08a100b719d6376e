# Publishes pages, serves and searches them, and opens the admin.
# pip: wagtail==8.1.1 psycopg[binary]
wagtail start orchard .
cat >orchard/settings/local.py <<END
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "$PGDATABASE"}}
WAGTAIL_ENABLE_UPDATE_CHECK = False
END
echo 'INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, "django.contrib.postgres"]))' >>orchard/settings/base.py
python manage.py migrate

python manage.py shell -c '
from home.models import HomePage
home = HomePage.objects.get()
for title in ["Ripe pears", "Green apples"]:
    home.add_child(instance=HomePage(title=title, live=False)).save_revision().publish()
'
python manage.py shell -c '
from django.contrib.auth.models import User
from django.test import Client
client = Client()
assert client.get("/ripe-pears/").status_code == 200
found = client.get("/search/?query=pears").text
assert "Ripe pears" in found and "Green apples" not in found, found
client.force_login(User.objects.create_superuser("ann"))
assert client.get("/admin/").status_code == 200
assert "Green apples" in client.get("/admin/pages/search/?q=gre").text
'
