"""s3_gateway.py HOST PORT STORE-PORT FAULT-FILE: verifies requests, and passes them on to s3rver.

botocore, Amazon's own library, computes the signature that a request must have. Listings have two
names a page. While FAULT-FILE holds "COUNT STATUS CODE", the next COUNT uploads get that error.
Each request prints a line: method, path and status.
"""
import base64
import hashlib
import http.client
import http.server
import pathlib
import re
import sys
import threading
import urllib.parse

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

HOST, PORT, STORE_PORT, FAULT_FILE = sys.argv[1:]
REGION = "eu-test-1"
KEYS = {
    "lasting": Credentials("lasting", "secret/of+s3"),
    "temporary": Credentials("temporary", "secret/of+s3", "secret-token"),
}
AUTHORIZATION = r"AWS4-HMAC-SHA256 Credential=(\w+)/\S+, ?SignedHeaders=(\S+), ?Signature=(\w+)"
lock = threading.Lock()


def is_signed(method, path, headers):
    match = re.fullmatch(AUTHORIZATION, headers.get("Authorization", ""))
    if not match or match[1] not in KEYS:
        return False
    keys, signed = KEYS[match[1]], match[2].split(";")
    required = {name.lower() for name in headers if name.lower().startswith("x-amz-")}
    if not required <= set(signed) or headers["x-amz-security-token"] != keys.token:
        return False
    url = urllib.parse.urlsplit(path)
    request = AWSRequest(method, f"http://{headers['Host']}{url.path}",
                         {name: headers[name] for name in signed},
                         params=dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)))
    request.context["timestamp"] = headers["x-amz-date"]
    signer = S3SigV4Auth(keys, "s3", REGION)
    text = signer.string_to_sign(request, signer.canonical_request(request))
    return signer.signature(text, request) == match[3]


def error(status, code):
    return int(status), f"<Error><Code>{code}</Code></Error>".encode()


def take_fault():
    file = pathlib.Path(FAULT_FILE)
    with lock:
        count, *fault = file.read_text().split() or [0]
        if int(count) == 0:
            return None
        file.write_text(" ".join([str(int(count) - 1), *fault]))
    return error(*fault)


class Gateway(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def forward(self, body):
        store = http.client.HTTPConnection(HOST, int(STORE_PORT))
        path = self.path + "&max-keys=2" if "?" in self.path else self.path
        headers = {"Range": self.headers["Range"]} if "Range" in self.headers else {}
        store.request(self.command, path, body, headers)
        response = store.getresponse()
        return response.status, response.read()

    def answer(self, body):
        if not is_signed(self.command, self.path, self.headers):
            return error(403, "SignatureDoesNotMatch")
        if self.command != "PUT":
            return self.forward(None)
        if base64.b64decode(self.headers["Content-MD5"]) != hashlib.md5(body).digest():
            return error(400, "BadDigest")
        return take_fault() or self.forward(body)

    def serve(self):
        status, body = self.answer(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        with lock:
            print(self.command, self.path, status, flush=True)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = serve


http.server.ThreadingHTTPServer.request_queue_size = 128
http.server.ThreadingHTTPServer((HOST, int(PORT)), Gateway).serve_forever()
