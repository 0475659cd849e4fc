# SPDX-License-Identifier: Apache-2.0
"""A Django site with users, sessions, the admin and three models of its own: django_site.py create|clean DATABASE

`clean` does the recipes' work with Django's own code."""
import datetime
import sys

import django
from django.conf import settings
from django.core.management import call_command
from django.db import connection, models
from django.utils import timezone

settings.configure(
    INSTALLED_APPS=[f"django.contrib.{name}" for name in ("contenttypes", "auth", "sessions", "admin")],
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": sys.argv[2], "HOST": "db",
                           "USER": "app"}},
    USE_TZ=True, SECRET_KEY="test", DEFAULT_AUTO_FIELD="django.db.models.AutoField")
django.setup()

from django.apps import AppConfig, apps  # noqa: E402
from django.contrib.admin.models import LogEntry  # noqa: E402
from django.contrib.auth.models import Group, User  # noqa: E402
from django.contrib.sessions.models import Session  # noqa: E402


class Shop(AppConfig):
    label, path = "shop", "."


def add_model(name, **fields):
    return type(name, (models.Model,), {**fields, "__module__": __name__,
                                        "Meta": type("Meta", (), {"app_label": "shop"})})


def days_ago(days):
    return timezone.now() - datetime.timedelta(days=days)


def create():
    call_command("migrate", verbosity=0)
    comment, ticket, invoice = add_shop()
    with connection.schema_editor() as editor:
        for model in comment, ticket, invoice:
            editor.create_model(model)
    users = User.objects.bulk_create(User(id=n, username=f"user{n}") for n in range(1, 51))
    Group.objects.create(name="customers").user_set.set(users)
    comment.objects.bulk_create(comment(author=user) for user in users * 3)
    ticket.objects.bulk_create(ticket(assignee=user) for user in users * 2)
    invoice.objects.create(customer_id=43)
    Session.objects.bulk_create(Session(f"key{n}", "", days_ago(n - 99.5)) for n in range(200))
    LogEntry.objects.bulk_create(LogEntry(user=user, action_flag=1, action_time=days_ago(days))
                                 for user in users for days in (10, 400))


def add_shop():
    apps.app_configs["shop"] = shop = Shop("shop", sys.modules[__name__])
    shop.apps = apps
    shop.import_models()
    return (add_model("Comment", author=models.ForeignKey(User, models.CASCADE)),
            add_model("Ticket", assignee=models.ForeignKey(User, models.SET_NULL, null=True)),
            add_model("Invoice", customer=models.ForeignKey(User, models.PROTECT)))


def clean():
    add_shop()
    call_command("clearsessions")
    LogEntry.objects.filter(action_time__lt=days_ago(365)).delete()
    for user in User.objects.filter(id__in=(42, 43)):
        try:
            user.delete()
        except models.ProtectedError:
            assert user.id == 43


{"create": create, "clean": clean}[sys.argv[1]]()
