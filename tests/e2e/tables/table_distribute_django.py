# SPDX-License-Identifier: Apache-2.0
"""A Django application whose orders are distributed: table_distribute_django.py URL create|plain|front|migrate"""
import decimal
import sys
import urllib.parse

import django
from django.apps import AppConfig
from django.conf import settings
from django.db import DatabaseError, connection, models, transaction

URL, PHASE = urllib.parse.urlsplit(sys.argv[1]), sys.argv[2]
IS_POSTGRES = URL.scheme == "postgres"


class Shop(AppConfig):
    name, label, path = "__main__", "shop", "."
    default_auto_field = "django.db.models.BigAutoField"


settings.configure(INSTALLED_APPS=["__main__.Shop"], USE_TZ=True, DATABASES={"default": {
    "ENGINE": "django.db.backends." + ("postgresql" if IS_POSTGRES else "mysql"), "NAME": URL.path[1:],
    "HOST": URL.hostname, "PORT": URL.port, "USER": URL.username, "PASSWORD": urllib.parse.unquote(URL.password)}})
django.setup()


class Base(models.Model):
    class Meta:
        abstract, app_label = True, "shop"


class Customer(Base):
    name = models.CharField(max_length=40)


class Order(Base):
    customer = models.ForeignKey(Customer, models.CASCADE)
    state = models.CharField(max_length=10, default="new", db_index=True)
    total = models.DecimalField(max_digits=9, decimal_places=2, default=0)
    details = models.JSONField(default=dict)
    created = models.DateTimeField(auto_now_add=True)


class Item(Base):
    order = models.ForeignKey(Order, models.CASCADE)


def expect(found, wanted):
    if found != wanted:
        raise AssertionError(f"{found!r} is not {wanted!r}")


def write(customer):
    orders = customer.order_set
    first = orders.create(total="1.50", details={"gift": True})
    Order.objects.bulk_create(Order(customer=customer, total=n) for n in range(20))
    Item.objects.bulk_create(Item(order=first) for _ in range(3))
    with transaction.atomic():
        locked = Order.objects.select_for_update().get(pk=first.pk)
        locked.state = "paid"
        locked.save()
    expect(orders.filter(state="new").update(total=models.F("total") + 1), 20)
    expect(orders.get_or_create(state="paid")[1], False)
    expect(Order.objects.update_or_create(pk=first.pk, defaults={"total": 2})[1], False)
    cheap = list(orders.filter(state="new", total__lte=5))
    for order in cheap:
        order.state = "cheap"
    Order.objects.bulk_update(cheap, ["state"])
    with transaction.atomic():
        orders.create(state="undone")
        transaction.set_rollback(True)
    return first


def read(customer, first):
    orders = customer.order_set
    expect(orders.aggregate(sum=models.Sum("total"))["sum"], decimal.Decimal(212))
    expect(dict(orders.values_list("state").annotate(models.Count("id"))), {"paid": 1, "cheap": 5, "new": 15})
    expect(orders.annotate(n=models.Count("item")).get(n=3).pk, first.pk)
    expect([int(order.total) for order in orders.order_by("-total")[1:3]], [19, 18])
    expect(orders.select_related("customer").get(details__gift=True).created, first.created)
    expect(Item.objects.filter(order__customer=customer).count(), 3)


def add_column():
    field = models.IntegerField(null=True)
    field.set_attributes_from_name("rank")
    with connection.schema_editor() as editor:
        editor.add_field(Order, field)


def use():
    kept, leaving = (Customer.objects.create(name=name) for name in ("Ann", "Bo"))
    for customer in (kept, leaving):
        read(customer, write(customer))
    expect(leaving.delete()[1], {"shop.Item": 3, "shop.Order": 21, "shop.Customer": 1})
    expect(Order.objects.count(), 21 * Customer.objects.count())


def main():
    if PHASE == "create":
        with connection.schema_editor() as editor:
            for model in (Customer, Order, Item):
                editor.create_model(model)
    elif PHASE == "migrate":
        add_column()
    else:
        use()
    if PHASE == "front" and IS_POSTGRES:
        try:
            add_column()
        except DatabaseError as error:
            expect("table exec" in str(error), True)
        else:
            sys.exit("the front took a migration")


main()
