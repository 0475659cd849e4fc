# SPDX-License-Identifier: Apache-2.0
"""One customer's invoices are masked and restored; then the old ones are masked, and an order in MongoDB."""
import json

import servers
from harness import same


def prepare(host):
    host.db = servers.postgres(host, "db")
    host.db.sql("""CREATE TABLE invoices (id int PRIMARY KEY, user_id int, name text, email text, issued date);
        CREATE INDEX ON invoices (user_id); CREATE INDEX ON invoices (issued);
        INSERT INTO invoices SELECT n, n, 'Name ' || n, n || '@example.org', current_date - n % 2 * 900
        FROM generate_series(1, 100) n;""")
    host.mongodb = servers.mongodb(host, "router")
    if host.mongodb:
        orders = [{"customer": n, "email": f"{n}@example.org", "addresses": [{"street": "High Street"}]}
                  for n in (7, 42)]
        host.mongodb("run", "app", json.dumps({"insert": "orders", "documents": orders}),
                     '{"createIndexes": "orders", "indexes": [{"key": {"customer": 1}, "name": "customer"}]}')


def check(host):
    same(host.db.number("SELECT count(*) FROM invoices WHERE name = 'erased' AND email LIKE 'masked-%'"), 50)
    same(host.db.number("SELECT count(user_id) FROM invoices"), 50)
    same(host.statuses(), ["rolled back", "done", "done"][:3 if host.mongodb else 2])
