#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
# labels: long
"""drover chooses the endpoint, region and credentials that botocore chooses. Usage: BUILD [--long] [NAME...]

The expected values are those of botocore 1.45. With --long, an installed botocore of 1.31 or later is asked too.
Every request goes to a mock on loopback, which is also the proxy, and the metadata service is off."""
import importlib.util
import json
import os
import pathlib
import re
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import paths  # noqa: F401
from harness import IS_LONG, check_same, choose, finish, run_command, run_drover, scratch_folder, skip

BOTOCORE = "import botocore.session as s; s.get_session().create_client('s3').get_bucket_versioning(Bucket='b')"
PRINTED = {"Version": 1, "AccessKeyId": "P", "SecretAccessKey": "secret", "SessionToken": "p"}
seen: list[str] = []


def keys(name):
    return f"aws_access_key_id={name}\naws_secret_access_key=secret\n"


CONFIG = ("[services own]\ns3 =\n  endpoint_url=URL/service\n"
          f"[profile a]\nendpoint_url=URL/a\nregion=eu-a-1\n{keys('A')}"
          f"[profile b]\nendpoint_url=URL/b\n{keys('B')}"
          "[default]\nendpoint_url=URL/default\nregion=eu-d-1\n")
KEYS = "ACCESS_KEY_ID=E SECRET_ACCESS_KEY=secret "
CONTAINER, WEB = "CONTAINER_CREDENTIALS_FULL_URI=URL/keys ", "WEB_IDENTITY_TOKEN_FILE=token ROLE_ARN=" + "r" * 20
# The AWS_* variables, the default profile in each file, and "ENDPOINT REGION KEY [TOKEN]". None: nothing is sent.
CASES = {
    "config": ("", keys("C"), "", "default eu-d-1 C"),
    "profile": ("PROFILE=a", keys("C"), "", "a eu-a-1 A"),
    "default profile": ("DEFAULT_PROFILE=a", keys("C"), "", "a eu-a-1 A"),
    "both profiles": ("DEFAULT_PROFILE=b PROFILE=a", "", "", "b us-east-1 B"),
    "missing profile": (KEYS + "DEFAULT_PROFILE=none", "", "", None),
    "keys before a profile": (KEYS + "PROFILE=a", "", "", "a eu-a-1 E"),
    "both tokens": (KEYS + "SESSION_TOKEN=new SECURITY_TOKEN=old", "", "", "default eu-d-1 E old"),
    "leftovers without a key": ("SECRET_ACCESS_KEY=x SESSION_TOKEN=t", keys("C"), "", "default eu-d-1 C"),
    "key without a secret": ("ACCESS_KEY_ID=E", keys("C"), "", None),
    "token of the other file": ("", keys("C") + "aws_session_token=t", keys("F"), "default eu-d-1 F"),
    "secret of the other file": ("", keys("C"), "aws_access_key_id=F", None),
    "old token in a file": ("", "", keys("F") + "aws_security_token=t", "default eu-d-1 F t"),
    "file before a process": ("", "credential_process=false", keys("F"), "default eu-d-1 F"),
    "process before config": ("", keys("C") + "credential_process=false", "", None),
    "process": ("", keys("C") + f"credential_process='echo' '{json.dumps(PRINTED)}'", "", "default eu-d-1 P p"),
    "process without JSON": ("", "credential_process=echo no", "", None),
    "sign-on without a role": ("", "sso_start_url=URL", keys("F"), "default eu-d-1 F"),
    "role before a web identity": (WEB, "role_arn=r\nsource_profile=none", "", None),
    "web identity before a file": (WEB, "", keys("F"), "default eu-d-1 W w"),
    "config before a container": (CONTAINER, keys("C"), "", "default eu-d-1 C"),
    "container": (CONTAINER, "", "", "default eu-d-1 K k"),
    "region variable": (KEYS + "DEFAULT_REGION=eu-v-1", "", "", "default eu-v-1 E"),
    "settings in credentials": (KEYS, "", "region=eu-f-1\nservices=own", "service eu-f-1 E"),
    "services": (KEYS, "services=own", "", "service eu-d-1 E"),
    "missing services": (KEYS, "services=none", "", None),
    "endpoint variable": (KEYS + "ENDPOINT_URL=URL/all", "services=own", "", "all eu-d-1 E"),
    "both endpoints": (KEYS + "ENDPOINT_URL=URL/all ENDPOINT_URL_S3=URL/s3", "", "", "s3 eu-d-1 E"),
}


class Mock(BaseHTTPRequestHandler):
    def reply(self, status, text):
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(text.encode())

    def do_GET(self):
        if signed := re.search(r"Credential=(\w+)/\d+/([^/]+)", self.headers.get("Authorization", "")):
            token = self.headers.get("x-amz-security-token", "")
            seen.append(f"{self.path.split('/')[1]} {signed[2]} {signed[1]} {token}".strip())
            self.reply(403, "")
        else:
            self.reply(200, json.dumps({"AccessKeyId": "K", "SecretAccessKey": "secret", "Token": "k",
                                        "Expiration": "2999-01-01T00:00:00Z"}))

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.reply(200, "<R><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>W</AccessKeyId>"
                        "<SecretAccessKey>secret</SecretAccessKey><SessionToken>w</SessionToken><Expiration>"
                        "2999-01-01T00:00:00Z</Expiration></Credentials></AssumeRoleWithWebIdentityResult></R>")


def has_botocore():
    """Older versions do not read endpoints from the settings."""
    if importlib.util.find_spec("botocore") and hasattr(importlib.import_module("botocore.configprovider"),
                                                        "ConfiguredEndpointProvider"):
        return True
    skip("the comparison with botocore", "version 1.31 or later is not installed")
    return False


def check_choice(name, expected):
    check_same(name, seen[0] if seen else None, expected)
    seen.clear()


def main():
    mock = ThreadingHTTPServer(("127.0.0.1", 0), Mock)
    threading.Thread(target=mock.serve_forever, daemon=True).start()
    url, asks_botocore = f"http://127.0.0.1:{mock.server_port}", IS_LONG and has_botocore()
    for name, (words, config, credentials, expected) in choose(CASES).items():
        with scratch_folder() as folder:
            pathlib.Path(folder, "config").write_text((CONFIG + config).replace("URL", url))
            pathlib.Path(folder, "credentials").write_text("[default]\n" + credentials)
            pathlib.Path(folder, "token").write_text("identity")
            words += " EC2_METADATA_DISABLED=true CONFIG_FILE=config SHARED_CREDENTIALS_FILE=credentials"
            env = {key: value for key, value in os.environ.items() if not re.search("(?i)^AWS_|_proxy$", key)}
            env |= dict(f"AWS_{word}".replace("=URL", "=" + url).split("=") for word in words.split())
            env |= {"HOME": folder, "https_proxy": url}
            run_drover("data", "s3", "purge", "--url", "s3://b", "--prefix", "a", "--dry-run", env=env, cwd=folder,
                       code=None)
            check_choice(name, expected)
            if asks_botocore:
                run_command([sys.executable, "-c", BOTOCORE], env=env, cwd=folder, code=None)
                check_choice(f"botocore: {name}", expected)
    return finish()


sys.exit(main())
