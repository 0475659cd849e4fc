#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: soak-only=test_subject_sql long
"""Erases a user among generated Django models. The judge is Django's own user.delete() on a twin database.

SEED=N runs that seed alone."""
import json
import os
import pathlib
import random
import shutil
import sys
import urllib.parse

import paths  # noqa: F401
import drivers
from draft_site import without_reviews
from harness import IS_LONG, REFUSED, UNHEALTHY, case, run_cases, run_drover
from sql_site import Site

drivers.enter("erasures among Django's models")
import django  # noqa: E402
from django.apps import AppConfig  # noqa: E402
from django.apps.registry import Apps  # noqa: E402
from django.conf import settings  # noqa: E402
from django.db import connections, models, transaction  # noqa: E402

USERS, ROWS, ANN = 4, 7, "user1@example.org"
# What happens when the parent is deleted, whether the key may be NULL, and how often it is chosen.
KEYS = [(models.CASCADE, False)] * 9 + [(models.CASCADE, True)] * 3 + [(models.SET_NULL, True)] * 7 + [
    (models.RESTRICT, False)]
TO_USER = ("user", "author", "recipient", "owner", "edited_by", "assignee")
OF_THE_COMPANY = ("edited_by", "assignee")  # whatever their on_delete, these do not say whose a row is
TABLES = ("Post", "Comment", "Order", "Line", "Message", "Photo", "Ticket", "Note", "Team")


class Shop(AppConfig):
    label, path, default_auto_field = "shop", ".", "django.db.models.AutoField"


def connect(site):
    url = urllib.parse.urlsplit(site.url)
    own = {"ENGINE": "django.db.backends.sqlite3", "NAME": site.folder} if site.kind == "sqlite" else {
        "ENGINE": "django.db.backends.postgresql", "NAME": url.path[1:], "HOST": url.hostname, "PORT": url.port,
        "USER": url.username, "PASSWORD": site.password}
    settings.configure(DATABASES={"default": own, "twin": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()


class DjangoSite(Site):
    def __init__(self, kind, folder):
        super().__init__(kind, f"{folder}/{kind}")
        connect(self)

    def reset(self):
        connections["default"].close()


def make_fields(rng, earlier):
    """The fields of a model that may refer to itself and to the earlier ones."""
    fields = {"text": models.CharField(max_length=40)}
    names = rng.sample(TO_USER, rng.choice((0, 1, 1, 2)))
    targets = dict.fromkeys(names, "User")
    for parent in rng.sample(earlier, min(len(earlier), rng.choice((0, 1, 1, 2)) or not names)):
        targets[parent.lower()] = parent
    for name, target in targets.items():
        on_delete, is_nullable = rng.choice(KEYS)
        fields[name] = models.ForeignKey(target, on_delete, null=is_nullable, related_name="+")
    if rng.random() < 0.3:
        fields["parent"] = models.ForeignKey("self", rng.choice((models.CASCADE, models.SET_NULL)), null=True,
                                             related_name="+")
    if rng.random() < 0.3:
        fields["links"] = models.ManyToManyField(rng.choice(["User", *earlier]), related_name="+")
    if rng.random() < 0.15:
        fields["guest_email"] = models.CharField(max_length=40)
    return fields


def make_models(rng):
    """Returns all models with those of the join tables, the user's first."""
    apps = Apps([Shop("shop", sys.modules[__name__])])
    names = rng.sample(TABLES, rng.randint(4, 6))
    user = {"email": models.CharField(max_length=40, unique=True)}
    for name, target in (("invited_by", "self"), ("pinned", rng.choice(names))):
        if rng.random() < 0.4:
            user[name] = models.ForeignKey(target, models.SET_NULL, null=True, related_name="+")
    if rng.random() < 0.3:
        user["follows"] = models.ManyToManyField("self", symmetrical=False, related_name="+")
    for name, fields in {"User": user, **{name: make_fields(rng, names[:i]) for i, name in enumerate(names)}}.items():
        type(name, (models.Model,), {**fields, "__module__": __name__,
                                     "Meta": type("Meta", (), {"apps": apps, "app_label": "shop"})})
    return sorted(apps.get_models(include_auto_created=True), key=lambda model: bool(model._meta.auto_created))


def keys_of(model):
    return [field for field in model._meta.fields if field.is_relation]


def cascades(key):
    return key.remote_field.on_delete is models.CASCADE


def make_rows(rng, model, user):
    """Keys are chosen freely, so rows lead to several users, and self references may form cycles."""
    rows = {}
    for n in range(1, (USERS if model is user else ROWS) + 1):
        row = {field.attname: f"user{n}@example.org" if model is user else f"user{rng.randint(1, 9)}@example.org"
               if field.name == "guest_email" else f"text {n}" for field in model._meta.fields}
        for key in keys_of(model):
            first = 2 if key.remote_field.on_delete is models.RESTRICT and rng.random() < 0.8 else 1
            parent = rng.randint(first, USERS if key.related_model is user else ROWS)
            row[key.attname] = None if key.null and rng.random() < 0.3 else parent
        rows[tuple(row[key.attname] for key in keys_of(model)) if model._meta.auto_created else n] = row | {"id": n}
    return list(rows.values())


def drop_contested(rows, user):
    """Removes the rows that cannot outlive Ann but are not hers alone, which no draft may decide on."""
    by_id = {model: {row["id"]: row for row in rows[model]} for model in rows}

    def claims(model, row):
        found = {row["email"]} if model is user else set()
        for key in keys_of(model):
            if not key.null:
                found |= claims(key.related_model, by_id[key.related_model][row[key.attname]])
                found |= {"the company"} if key.name in OF_THE_COMPANY or model.__name__ == "Team" else set()
        return found | {row.get("guest_email")} - {None}

    for model in rows:
        if not model._meta.auto_created:
            rows[model] = [row for row in rows[model] if not claims(model, row) > {ANN}]
    for model in rows:
        for key in keys_of(model):
            left = {row["id"] for row in rows[key.related_model]}
            rows[model] = [row if row[key.attname] in left else row | {key.attname: None}
                           for row in rows[model] if key.null or row[key.attname] in left]


def rows_in(dump):
    return {(table, row_id) for table, rows in dump.items() for row_id in rows}


class App:
    """One seed's models and rows, in the site's database and in the twin."""

    def __init__(self, site, seed, is_contested=True):
        rng = random.Random(seed)
        self.site, self.seed, self.models = site, seed, make_models(rng)
        self.user = self.models[0]
        self.map = pathlib.Path(site.folder + "-map.yaml")
        rows = {model: make_rows(rng, model, self.user) for model in self.models}
        if not is_contested:
            drop_contested(rows, self.user)
        shutil.rmtree(site.data, ignore_errors=True)
        for alias in connections:
            self.create(alias, rows)
        self.before, self.protected = self.dump(), set()
        try:
            self.user.objects.using("twin").get(id=1).delete()
        except models.RestrictedError as error:
            self.protected = {row._meta.db_table for row in error.restricted_objects}
        self.expected = self.dump("twin")

    def create(self, alias, rows):
        connection = connections[alias]
        with connection.schema_editor() as editor:
            for table in connection.introspection.table_names():
                editor.execute(editor.sql_delete_table % {"table": editor.quote_name(table)})
        with connection.schema_editor() as editor:
            for model in self.models:
                if not model._meta.auto_created:
                    editor.create_model(model)
        with transaction.atomic(alias):
            for model in self.models:
                model.objects.using(alias).bulk_create(model(**row) for row in rows[model])

    def dump(self, alias="default"):
        return {model._meta.db_table: {row["id"]: row for row in model.objects.using(alias).values()}
                for model in self.models}

    def describe(self):
        return "\n".join(f"{model._meta.db_table}: " + ", ".join(
            f"{key.column} -> {key.related_model._meta.db_table} {key.remote_field.on_delete.__name__}"
            f"{' null' * key.null}" for key in keys_of(model)) for model in self.models)

    def owned_models(self):
        owned = {self.user}
        for _ in self.models:
            owned |= {model for model in self.models for key in keys_of(model)
                      if cascades(key) and key.related_model in owned}
        return owned

    def old_map(self):
        def roles(model):
            found = {"owners": [], "mentions": []}
            for key in keys_of(model):
                if key.related_model in owned:
                    found["owners" if cascades(key) else "mentions"].append(key.column)
            return {role: columns for role, columns in found.items() if columns}
        owned = self.owned_models()
        children = {model._meta.db_table: roles(model) for model in self.models[1:] if roles(model)}
        return json.dumps({"identities": ["email"], "places": {"shop_user": {
            "store": self.site.url, "find": {"email": "email"}, "shared": "erase", **roles(self.user),
            "children": children}}})

    def map_with_links(self):
        owned = self.owned_models()
        links = {"owner": [], "mention": [], "unrelated": []}
        for model in self.models:
            for key in keys_of(model):
                meaning = "owner" if cascades(key) else "mention"
                links[meaning if key.related_model in owned else "unrelated"].append(
                    f"{model._meta.db_table}.{key.column}")
        return json.dumps({
            "version": 3, "identities": ["email"], "stores": {"db": self.site.url},
            "places": {"shop_user": {"store": "db", "find": {"email": "email"}}},
            "links": {"db": [{"owner": links.pop("owner"), "shared": "erase"},
                             *({meaning: names} for meaning, names in links.items())]}})

    def converted_map(self):
        self.map.write_text(self.old_map(), encoding="utf-8")
        converted = json.loads(run_drover(self.site.data, "subject", "convert", "--map", self.map, "--json").stdout)
        assert converted["file"]["version"] == 3
        return converted["text"]

    def drafted_map(self, *words, answers=None):
        run = run_drover(self.site.data, "subject", "map", "--url", self.site.url, *words, "--json", input=answers)
        draft = json.loads(run.stdout)
        return draft["text"].replace(draft["file"]["stores"]["db"], self.site.url)

    def erase(self, text, is_reviewed=False):
        """Returns whether it has erased, and its warnings. A refusal must change nothing."""
        self.map.write_text(text, encoding="utf-8")
        for record in self.map.parent.glob(f"{self.map.name}?*"):
            record.unlink()
        if is_reviewed:  # no erasure is verified without that
            run_drover(self.site.data, "subject", "review", "--map", self.map, code=(0, UNHEALTHY))
        run = run_drover(self.site.data, "subject", "erase", "--map", self.map, f"email={ANN}", "--yes",
                         code=(0, REFUSED))
        if run.returncode == REFUSED:
            self.assert_is(self.before, run.stderr)
        return run.returncode != REFUSED, run.stderr

    def certificate(self):
        return json.loads(pathlib.Path(self.site.data, "certificates/op-1.json").read_text())

    def lost(self):
        return rows_in(self.before) - rows_in(self.dump())

    def users_of(self, table, row_id):
        """The users whose row this is by its own keys. A row of a join table has nothing of its own."""
        model = next(model for model in self.models if model._meta.db_table == table)
        if model is self.user:
            return {row_id}
        row = self.before[table][row_id]
        keys = [] if model._meta.auto_created else keys_of(model)
        return {row[key.attname] for key in keys
                if key.related_model is self.user and cascades(key) and key.name not in OF_THE_COMPANY} - {None}

    def assert_is(self, expected, note):
        found = self.dump()
        wrong = [f"{table} {n}: {found[table].get(n)}, expected {expected[table].get(n)}"
                 for table, rows in self.before.items() for n in rows if found[table].get(n) != expected[table].get(n)]
        assert found == expected, "\n".join([*wrong, note])

    def roll_back(self):
        if self.dump() != self.before:
            self.site.drover("rollback", "1", "--yes")
        self.assert_is(self.before, "undone")


def for_each_seed(site, check):
    """`check` returns whether drover has erased, and judges a refusal itself."""
    count, first = 60 if IS_LONG else 4, 1 if site.kind == "sqlite" else 101
    seeds = [int(os.environ["SEED"])] if "SEED" in os.environ else range(first, first + count)
    erased, failures = 0, []
    for seed in seeds:
        app = App(site, seed)
        try:
            erased += check(app)
        except AssertionError as error:
            failures.append(f"SEED={seed}\n{app.describe()}\n{error}")
    print(f"{site.kind}: seeds {seeds[0]} to {seeds[-1]}, {erased} erased", flush=True)
    assert not failures, "\n\n".join(failures)


def compare_with_django(site, make_map):
    def finished(app):
        has_erased, said = app.erase(make_map(app))
        if app.protected and has_erased:  # links let the rest go, and Ann's own row stay
            assert not app.certificate()["verified"] and ("shop_user", 1) not in app.lost(), said
            app.roll_back()
            return False
        assert has_erased == (not app.protected), f"Django protects {app.protected}\n{said}"
        if has_erased:
            app.assert_is(app.expected, said)
            app.roll_back()
        return has_erased
    for_each_seed(site, finished)


@case("sqlite", "postgres")
def a_map_with_links_erases_what_django_deletes(site):
    compare_with_django(site, App.map_with_links)


@case("sqlite", long=("postgres",))
def a_converted_map_erases_what_django_deletes(site):
    compare_with_django(site, App.converted_map)


@case("sqlite", "postgres")
def a_draft_deletes_what_django_keeps_only_after_a_review(site):
    def drafted(app):
        has_erased, said = app.erase(app.drafted_map())
        lost = app.lost() & rows_in(app.expected)
        assert not lost or app.protected, (lost, said)  # RESTRICT does not show in the schema
        app.roll_back()
        return has_erased
    for_each_seed(site, drafted)


@case("sqlite", "postgres")
def a_draft_that_is_accepted_unread_takes_no_row_of_another_user(site):
    def accept(app):
        """Returns whether Ann's own row has gone."""
        text = without_reviews(app.drafted_map())
        has_erased, said = app.erase(text, is_reviewed=True)
        if not has_erased:
            return False
        lost = app.lost()
        of_others = {row for row in lost & rows_in(app.expected) if app.users_of(*row) - {1}}
        assert not of_others or app.protected, f"{of_others}\n{text}\n{said}"
        assert not {("shop_user", n) for n in range(2, USERS + 1)} & lost, said
        left = {row for row in rows_in(app.before) - lost if app.users_of(*row) == {1}}
        assert not (left and app.certificate()["verified"]), f"{left}\n{text}\n{said}"
        app.roll_back()
        return ("shop_user", 1) in lost

    def unread(app):
        accept(app)
        return accept(App(site, app.seed, is_contested=False))
    for_each_seed(site, unread)


@case("sqlite", "postgres")
def a_draft_whose_questions_are_answered_erases_a_user_who_shares_no_row(site):
    def answered(app):
        app = App(site, app.seed, is_contested=False)
        text = app.drafted_map("--ask", answers="\n" * 100).replace("shared: keep", "shared: erase")
        has_erased, said = app.erase(text)
        assert has_erased, text + said
        # A team outlasts what it refers to, so only a required key of a team may keep Ann's row.
        open_tables = {row["link"].split(".")[0] for row in app.certificate().get("open_links", ())}
        users = {row_id for table, row_id in app.lost() if table == "shop_user"}
        assert users == {1} or (not users and open_tables == {"shop_team"}), text + said
        app.roll_back()
        return bool(users)
    for_each_seed(site, answered)


if __name__ == "__main__":
    sys.exit(run_cases(DjangoSite))
