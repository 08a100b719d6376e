"""Django: a project with its own applications is migrated, changed over data, inspected, and tested by its test runner."""

import os
import pathlib
import subprocess
import sys

import django

SETTINGS = f"""
SECRET_KEY, USE_TZ, DEFAULT_AUTO_FIELD = "none", True, "django.db.models.BigAutoField"
INSTALLED_APPS = ["django.contrib." + name for name in ("contenttypes", "auth", "sessions", "postgres")] + ["shop"]
DATABASES = {{"default": {{"ENGINE": "django.db.backends.postgresql", "NAME": "{os.environ["PGDATABASE"]}"}}}}
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
"""

MODELS = """
from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models.functions import Lower, Now

class Tag(models.Model):
    name = models.SlugField(unique=True)

class Item(models.Model):
    owner = models.ForeignKey("auth.User", models.CASCADE, null=True)
    name = models.CharField(max_length=20, db_index=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    stock = models.PositiveIntegerField(default=0)
    data = models.JSONField(default=dict)
    sizes = ArrayField(models.IntegerField(), default=list)
    made = models.DateTimeField(db_default=Now())
    tags = models.ManyToManyField(Tag)
    # more
    class Meta:
        constraints = [models.UniqueConstraint(Lower("name"), condition=models.Q(stock__gt=0), name="one_in_stock")]
"""

MORE = """code = models.UUIDField(null=True, unique=True)
    worth = models.GeneratedField(expression=models.F("price") * 2, output_field=models.FloatField(), db_persist=True)"""

TESTS = """
import datetime
from django.contrib.auth import authenticate
from django.contrib.auth.models import User
from django.contrib.postgres.aggregates import ArrayAgg, StringAgg
from django.db import IntegrityError, connection, transaction
from django.db.models import Count, Exists, F, OuterRef, Q, Subquery, Sum, Window
from django.db.models.functions import Rank, TruncMonth
from django.test import TestCase, TransactionTestCase
from shop.models import Item, Tag

class Queries(TestCase):
    @classmethod
    def setUpTestData(cls):
        cls.ada = User.objects.create_user("ada", password="secret")
        made = datetime.datetime(2024, 3, 31, 23, 30, tzinfo=datetime.UTC)
        cls.items = Item.objects.bulk_create(
            Item(owner=cls.ada, name=f"Item {n}", price=n, sizes=[n, 9], data={"a": {"n": n}}, made=made) for n in range(5))
        cls.items[0].tags.add(Tag.objects.create(name="new"), Tag.objects.create(name="red"))

    def test_log_in(self):
        self.assertEqual(authenticate(username="ada", password="secret"), self.ada)

    def test_lookups(self):
        for count, lookup in [(5, Q(name__istartswith="item")), (2, Q(name__regex=r"[12]$")), (2, Q(data__a__n__gt=2)),
                              (5, Q(data__has_key="a")), (1, Q(data__contains={"a": {"n": 1}})), (1, Q(sizes__0=3)), (5, Q(sizes__len=2)),
                              (2, Q(sizes__overlap=[0, 1])), (5, Q(made__year=2024, made__week_day=2)), (4, ~Q(tags__name="new"))]:
            with self.subTest(lookup), self.settings(TIME_ZONE="Europe/Berlin"):
                self.assertEqual(Item.objects.filter(lookup).count(), count)

    def test_aggregates(self):
        user = User.objects.annotate(n=Count("item", filter=Q(item__price__gt=1)), all=ArrayAgg("item__price", order_by="-item__id")).get()
        self.assertEqual((user.n, user.all), (3, [4, 3, 2, 1, 0]))
        self.assertEqual(Item.objects.aggregate(s=StringAgg("tags__name", ",", order_by="tags__name"))["s"], "new,red")
        self.assertEqual(Item.objects.values(month=TruncMonth("made")).annotate(sum=Sum("worth")).get()["sum"], 20)
        self.assertEqual(Item.objects.annotate(rank=Window(Rank(), order_by="-price")).get(rank=1).name, "Item 4")
        own = Item.objects.filter(owner=OuterRef("pk")).order_by("-price")
        self.assertEqual(User.objects.filter(Exists(own)).annotate(top=Subquery(own.values("price")[:1])).get().top, 4)

    def test_writes(self):
        for item in self.items:
            item.stock = item.price + 1
        Item.objects.bulk_update(self.items, ["stock"])
        Item.objects.filter(tags__name="new").update(stock=F("stock") + 10)
        self.assertEqual([item.stock for item in Item.objects.order_by("id").iterator(2)], [11, 2, 3, 4, 5])
        self.assertFalse(Tag.objects.update_or_create(name="new")[1])
        self.assertEqual(Item.objects.select_for_update(skip_locked=True, of=["self"]).select_related("owner").first().owner, self.ada)
        with self.assertRaises(IntegrityError), transaction.atomic():
            Item.objects.create(name="ITEM 1", price=1, stock=1)
        self.assertEqual(self.ada.delete()[0], 8)

class Commits(TransactionTestCase):
    reset_sequences = True

    def test_a_foreign_key_is_checked_at_the_commit(self):
        with self.assertRaises(IntegrityError), transaction.atomic():
            self.assertEqual(Item.objects.create(owner_id=99, name="lost", price=1).id, 1)
        self.assertFalse(Item.objects.exists())
"""


def write(path, text):
    pathlib.Path(path).parent.mkdir(exist_ok=True)
    pathlib.Path(path).write_text(text)


def manage(*arguments):
    command = [sys.executable, "-B", "-m", "django", *arguments, "--settings", "settings"]
    ran = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True)
    return ran.stdout


for path, text in [("settings.py", SETTINGS), ("shop/__init__.py", ""), ("shop/models.py", MODELS), ("shop/tests.py", TESTS)]:
    write(path, text)
manage("makemigrations", "shop")
manage("migrate")
write("items.json", '[{"model": "shop.item", "pk": 7, "fields": {"name": "kept", "price": "1.25", "tags": [3]}},'
                    ' {"model": "shop.tag", "pk": 3, "fields": {"name": "later"}}]')
manage("loaddata", "items.json")

write("shop/models.py", MODELS.replace("# more", MORE).replace("max_length=20", "max_length=50").replace("PositiveInt", "PositiveBigInt"))
manage("makemigrations", "shop")
manage("migrate")
assert '"name": "kept", "price": "1.25"' in manage("dumpdata", "shop")
inspected = manage("inspectdb", "shop_item", "shop_item_tags")
for expected in ["name = models.CharField(max_length=50)", "models.ForeignKey('AuthUser'", "unique_together = (('item', 'tag'),)"]:
    assert expected in inspected, inspected
manage("test", "--noinput")
manage("migrate", "shop", "zero")
print(django.__version__)
