#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Plays S3 and the services for credentials from a script, on loopback. `s3_mock.py DIR HTTP_PORT HTTPS_PORT`

Each request takes the first line of DIR/script, "STATUS|NAME: VALUE|...|BODY". The status may also be "cut" (the body
breaks off), "drop" or "hang". Each request adds a line to DIR/log. Signatures and checksums are verified by Amazon's
rules; the secret of key K is "secret-K". DIR/ca.pem is the certificate. The mock ends with its standard input.
"""
import base64
import hashlib
import hmac
import re
import ssl
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import quote, unquote

FOLDER = Path(sys.argv[1])
LOCK = threading.Lock()
SIGNATURE = re.compile(r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\d+/([^/]+)/s3/aws4_request), ?"
                       r"SignedHeaders=([^,]+), ?Signature=(\w+)")


def sha256(data):
    return hashlib.sha256(data).hexdigest()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    is_kept = False

    def expected_signature(self, key_id, scope, names, body):
        path, _, query = self.path.partition("?")
        pairs = sorted([quote(unquote(part), safe="") for part in pair.partition("=")[::2]]
                       for pair in query.split("&") if pair)
        headers = [f"{name}:{','.join(self.headers.get_all(name, ['absent']))}" for name in names.split(";")]
        request = [self.command, quote(unquote(path)), "&".join(map("=".join, pairs)), *headers, "", names,
                   sha256(body)]
        text = "\n".join(["AWS4-HMAC-SHA256", self.headers["X-Amz-Date"], scope, sha256("\n".join(request).encode())])
        key = f"AWS4secret-{key_id}".encode()
        for part in [*scope.split("/"), text]:
            key = hmac.digest(key, part.encode(), "sha256")
        return key.hex()

    def describe_caller(self, body):
        signed = SIGNATURE.fullmatch(self.headers.get("Authorization", ""))
        if not signed:
            return f"auth={self.headers.get('Authorization') or self.headers.get('X-aws-ec2-metadata-token', '')}"
        key_id, scope, region, names, signature = signed.groups()
        md5 = base64.b64encode(hashlib.md5(body).digest()).decode()
        is_right = (signature == self.expected_signature(key_id, scope, names, body)
                    and all(name.lower() in names.split(";") for name in self.headers if name.lower()[:6] == "x-amz-")
                    and (self.command in ("GET", "DELETE") or self.headers["Content-MD5"] == md5))
        token = self.headers.get("x-amz-security-token", "")
        return f"key={key_id} token={token} region={region}" if is_right else "WRONG-SIGNATURE"

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with LOCK, open(FOLDER / "log", "a") as log:
            line, _, rest = (FOLDER / "script").read_text().partition("\n")
            (FOLDER / "script").write_text(rest)
            print(self.command, self.headers["Host"].rpartition(":")[0] + self.path, self.describe_caller(body),
                  "kept" if self.is_kept else "new", body.decode() if len(body) < 1000 else len(body), file=log)
        self.is_kept = True
        self.server.mark = self.headers.get("x-amz-meta-drover-upload", self.server.mark)
        status, *headers, text = (line or "418|").replace("$MARK", self.server.mark).split("|")
        if status == "hang":
            self.rfile.read()
        if status not in ("hang", "drop"):
            self.send_response(200 if status == "cut" else int(status))
            for header in headers:
                self.send_header(*header.split(": "))
            self.send_header("Content-Length", str(len(text.encode()) + (status == "cut")))
            self.end_headers()
            self.wfile.write(text.encode())
        self.close_connection = not status.isdigit()

    do_GET = do_PUT = do_POST = do_DELETE = answer

    def log_message(self, *_):
        pass


def main():
    subprocess.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mock "
                   "-addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out ca.pem".split(),
                   cwd=FOLDER, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(FOLDER / "ca.pem", FOLDER / "key.pem")
    plain, secure = (ThreadingHTTPServer(("127.0.0.1", int(port)), Handler) for port in sys.argv[2:4])
    secure.socket = context.wrap_socket(secure.socket, server_side=True)
    for server in plain, secure:
        server.mark = ""
        threading.Thread(target=server.serve_forever, daemon=True).start()
    (FOLDER / "ready").touch()
    sys.stdin.read()


if __name__ == "__main__":
    main()
