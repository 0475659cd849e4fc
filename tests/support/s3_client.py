# SPDX-License-Identifier: Apache-2.0
"""Starts an S3 server, and sends requests to the one that the AWS_* variables name."""
import contextlib
import datetime
import hashlib
import hmac
import http.client
import os
import subprocess
import urllib.parse

from harness import SUPPORT, ask, run_command, running, until
from ports import reserve_port


def why_no_bucket():
    return run_command([SUPPORT / "s3_server.sh", "available"], code=None).stdout.strip()


@contextlib.contextmanager
def s3_server(folder, *buckets):
    """Yields the variables that lead to it."""
    try:
        lines = subprocess.check_output([SUPPORT / "s3_server.sh", "start", folder, *buckets], text=True)
        yield dict(line.split("=", 1) for line in lines.splitlines())
    finally:
        subprocess.run([SUPPORT / "s3_server.sh", "stop", folder], check=False)


@contextlib.contextmanager
def minio_server(programs, folder):
    """The same for MinIO, with a KMS key named "own"."""
    port, key, secret = reserve_port(), "drover-test", "secret-of-the-test"
    variables = {"MINIO_ROOT_USER": key, "MINIO_ROOT_PASSWORD": secret, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
                 "MINIO_KMS_SECRET_KEY": f"own:{'A' * 43}=", "MINIO_CI_CD": "on", "HOME": folder}
    with running(f"{programs}/minio", "server", "--address", f"127.0.0.1:{port}", f"{folder}/minio",
                 variables=variables):
        until(lambda: ask(port, "GET", "/minio/health/cluster")[0] == 200, ignoring=OSError)
        yield {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{port}", "AWS_ACCESS_KEY_ID": key,
               "AWS_SECRET_ACCESS_KEY": secret, "AWS_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true",
               "MC_HOST_own": f"http://{key}:{secret}@127.0.0.1:{port}", "MC_CONFIG_DIR": f"{folder}/mc"}


def quote(text):
    return urllib.parse.quote(text, safe="")


def exchange(method, path, body, headers, query):
    """Signs by itself, so that the tests do not share a mistake with drover's client."""
    host = os.environ["AWS_ENDPOINT_URL"].removeprefix("http://")
    now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
    headers = {"host": host, "x-amz-date": now, "x-amz-content-sha256": "UNSIGNED-PAYLOAD", **(headers or {})}
    path, names = urllib.parse.quote(path), sorted(headers)
    text = "&".join(f"{key.replace('_', '-')}={quote(value)}" for key, value in sorted(query.items()))
    lines = "".join(f"{name}:{' '.join(headers[name].split())}\n" for name in names)
    request = "\n".join((method, path, text, lines, ";".join(names), "UNSIGNED-PAYLOAD"))
    scope, key = f"{now[:8]}/us-east-1/s3/aws4_request", b"AWS4" + os.environb[b"AWS_SECRET_ACCESS_KEY"]
    digest = hashlib.sha256(request.encode()).hexdigest()
    for part in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{digest}"):
        key = hmac.digest(key, part.encode(), "sha256")
    headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={os.environ['AWS_ACCESS_KEY_ID']}/{scope}, "
                                f"SignedHeaders={';'.join(names)}, Signature={key.hex()}")
    connection = http.client.HTTPConnection(host, timeout=120)
    connection.request(method, f"{path}?{text}", body, headers)
    reply = connection.getresponse()
    data = reply.read()
    connection.close()
    return reply.status, {name.lower(): value for name, value in reply.getheaders()}, data


def send(method, path, body=b"", headers=None, **query):
    status, headers, data = exchange(method, path, body, headers, query)
    assert status < 300, (method, path, data)
    return headers, data
