#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Certificates in the shapes of Cloud SQL. One from a per-instance authority names PROJECT:INSTANCE and no host, so
only its authority can be checked. One from a shared authority comes with a subordinate's, and has a DNS name."""
import pathlib
import shutil
import subprocess
import sys

import paths  # noqa: F401
from harness import SERVERS, STORE, case, run_cases, run_drover, until
from sql_site import Site

DNS_NAME = "1a23b4cd5e67.1a2b345c6d27.us-central1.sql.goog."
CERTIFICATES = f"""set -e
make() {{
    name=$1 subject=$2 && shift 2
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout $name.key -out $name.pem \
        -subj "$subject/O=Google, Inc/C=US" "$@"
}}
leaf="-addext basicConstraints=CA:FALSE"
make own-ca "/dnQualifier=1/CN=Google Cloud SQL Server CA"
make other-ca "/dnQualifier=2/CN=Google Cloud SQL Server CA"
make own /CN=project:instance -CA own-ca.pem -CAkey own-ca.key $leaf
make root "/CN=Cloud SQL Root CA"
make region "/CN=Cloud SQL Server CA" -CA root.pem -CAkey root.key
make shared /CN=project:instance -CA region.pem -CAkey region.key $leaf \
    -addext subjectAltName=DNS:{DNS_NAME},DNS:localhost
cat region.pem >>shared.pem
cat other-ca.pem own-ca.pem >rotating.pem
cat root.pem region.pem >bundle.pem
cat own-ca.pem bundle.pem >all.pem
chmod 644 *.pem *.key
"""


class Instance(Site):
    """MariaDB and MySQL also listen on 127.0.0.2, because libmariadb 3.4 checks no name on 127.0.0.1."""

    def __init__(self, kind, folder):
        self.top = pathlib.Path(folder)
        subprocess.run(CERTIFICATES, shell=True, cwd=folder, check=True, capture_output=True)
        self.copy_certificate("own", self.top)
        options = (f"--ssl-cert={folder}/server.pem", f"--ssl-key={folder}/server.key",
                   f"--ssl-ca={folder}/all.pem", "--bind-address=127.0.0.1,127.0.0.2")
        super().__init__(kind, f"{folder}/{kind}", options if kind != "postgres" else ())

    def copy_certificate(self, name, folder):
        return [pathlib.Path(shutil.copy(self.top / f"{name}.{end}", folder / f"server.{end}"))
                for end in ("pem", "key")]

    def present(self, name):
        self.fill("t", "id int PRIMARY KEY", "n", 20)
        if self.kind != "postgres":
            self.copy_certificate(name, self.top)
            self.admin("ALTER INSTANCE RELOAD TLS;" if self.kind == "mysql" else "FLUSH SSL;")
            return
        data = pathlib.Path(self.folder, "data")
        for path in self.copy_certificate(name, data):
            shutil.chown(path, data.owner())
            path.chmod(0o600)
        self.admin("ALTER SYSTEM SET ssl_cert_file = 'server.pem'; ALTER SYSTEM SET ssl = on;")
        self.tell("halt")
        self.tell("again")
        until(lambda: self.sql("SHOW ssl;") == "on\n", ignoring=RuntimeError)

    def at(self, host, mode, authority, more=""):
        url = self.url.replace("127.0.0.1", host)
        names = ("sslmode", "sslrootcert") if self.kind == "postgres" else ("ssl-mode", "ssl-ca")
        return f"{url}?{names[0]}={mode}&{names[1]}={self.top}/{authority}.pem{more}"

    @property
    def address(self):
        return "127.0.0.1" if self.kind == "postgres" else "127.0.0.2"

    def reaches(self, url, code=0):
        run_drover(self.data, *self.job("t", "id < 5", url), "--dry-run", code=code)


def modes(site):
    return ("verify-ca", "verify-full") if site.kind == "postgres" else ("VERIFY_CA", "VERIFY_IDENTITY")


@case(*SERVERS)
def the_authority_of_one_instance_is_checked_without_the_name(site):
    site.present("own")
    authority, identity = modes(site)
    site.reaches(site.at(site.address, authority, "other-ca"), STORE)
    site.reaches(site.at(site.address, "require", "other-ca"), STORE)
    site.reaches(site.at(site.address, "prefer", "own-ca"))
    site.reaches(site.at(site.address, identity, "own-ca"), STORE)
    site.reaches(site.at(site.address, authority, "rotating"))
    site.reaches(site.at(site.address, "require", "own-ca"))
    if site.kind != "postgres":
        site.reaches(site.at(site.address, "prefer", "other-ca"), STORE)
    site.purge("t", "id < 5", url=site.at(site.address, authority, "own-ca"))
    site.drover("rollback", "1", "--yes")
    assert len(site.rows("t")) == 20


@case(*SERVERS)
def a_shared_authority_is_checked_with_the_name(site):
    site.present("shared")
    authority, identity = modes(site)
    site.reaches(site.at("localhost", identity, "bundle"))
    site.reaches(site.at("localhost", identity, "own-ca"), STORE)
    site.reaches(site.at(site.address, identity, "bundle"), STORE)
    site.reaches(site.at(site.address, authority, "bundle"))
    if site.kind == "postgres":
        site.reaches(site.at(DNS_NAME, identity, "bundle", "&hostaddr=127.0.0.1"))
        site.reaches(site.at("other." + DNS_NAME, identity, "bundle", "&hostaddr=127.0.0.1"), STORE)


sys.exit(run_cases(Instance))
