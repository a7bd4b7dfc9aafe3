"""A small S3 server for the tests. It implements the requests that cluster/etcd/client/s3.c sends.

The subdirectories of DIRECTORY are the buckets, and each object is a file below its bucket. The
server computes the expected signature of every request with botocore, Amazon's own library, and
checks the Content-MD5 of every upload. A listing has only two keys per page, so that small tests
need several pages. The server prints one line for each request: the method, the path and the status.
"""

import argparse
import base64
import contextlib
import hashlib
import http.server
import os
import pathlib
import re
import socket
import socketserver
import ssl
import tempfile
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape

from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

KEYS = {
    "lasting": Credentials("lasting", "secret/of+s3"),
    "temporary": Credentials("temporary", "secret/of+s3", "secret-token"),
    "reader": Credentials("reader", "secret/of+s3"),  # This key may only read.
}
AUTHORIZATION = r"AWS4-HMAC-SHA256 Credential=(\w+)/\S+, ?SignedHeaders=(\S+), ?Signature=(\w+)"
KEYS_PER_PAGE = 2
lock = threading.Lock()  # Guards the fault file and standard output.


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address")
    parser.add_argument("port", type=int)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--cert", help="serve TLS with this certificate")
    parser.add_argument("--key", help="the private key of the certificate")
    parser.add_argument("--region", default="us-east-1")
    parser.add_argument(
        "--faults",
        type=pathlib.Path,
        help='while this file holds "COUNT STATUS CODE [KIND]", the next COUNT uploads fail with that error; '
        'the KIND "data" spares empty uploads, and "downloads" selects downloads instead; '
        "with the STATUS 200, they succeed after CODE seconds; "
        "a + in CODE begins the message and stands for a space",
    )
    parser.add_argument(
        "--drop",
        type=pathlib.Path,
        help="when the content of this file changes, the open connections answer no more requests",
    )
    return parser.parse_args()


def is_signed(method, path, query, headers):
    match = re.fullmatch(AUTHORIZATION, headers.get("Authorization", ""))
    if not match or match[1] not in KEYS:
        return False
    keys, signed = KEYS[match[1]], match[2].split(";")
    required = {name.lower() for name in headers if name.lower().startswith("x-amz-")}
    if not required <= set(signed) or headers["x-amz-security-token"] != keys.token:
        return False
    request = AWSRequest(
        method, f"http://{headers['Host']}{path}", {name: headers[name] for name in signed}, params=query
    )
    request.context["timestamp"] = headers["x-amz-date"]
    signer = S3SigV4Auth(keys, "s3", options.region)
    text = signer.string_to_sign(request, signer.canonical_request(request))
    return signer.signature(text, request) == match[3]


# ---- operations: each returns the status and the body of its response ----


def error(status, code):
    code, _, message = code.replace("+", " ").partition(" ")
    return int(status), f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()


def take_fault(*kinds):
    if not options.faults:
        return None
    with lock:
        count, *fault = options.faults.read_text().split() or [0]
        if int(count) == 0 or (fault[2:] or ["uploads"])[0] not in kinds:
            return None
        options.faults.write_text(" ".join([str(int(count) - 1), *fault]))
    if fault[0] == "200":
        time.sleep(float(fault[1]))
        return None
    return error(*fault[:2])


def put_object(file, body):
    """Writes outside the buckets and then renames, so that no request sees a partial object."""
    with tempfile.NamedTemporaryFile(dir=options.directory, delete=False) as upload:
        upload.write(body)
    file.parent.mkdir(parents=True, exist_ok=True)
    os.rename(upload.name, file)
    return 200, b""


def get_object(file, byte_range):
    try:
        data = file.read_bytes()
    except FileNotFoundError:
        return error(404, "NoSuchKey")
    if not byte_range:
        return 200, data
    first, last = map(int, re.fullmatch(r"bytes=(\d+)-(\d+)", byte_range).groups())
    return (206, data[first : last + 1]) if first < len(data) else error(416, "InvalidRange")


def delete_object(file):
    file.unlink(missing_ok=True)
    return 204, b""


def list_objects(bucket, prefix, marker):
    keys = (
        os.path.relpath(os.path.join(directory, name), bucket)
        for directory, _, names in os.walk(bucket / os.path.dirname(prefix))
        for name in names
    )
    keys = sorted(key for key in keys if key.startswith(prefix) and key > marker)
    page = "".join(f"<Contents><Key>{escape(key)}</Key></Contents>" for key in keys[:KEYS_PER_PAGE])
    truncated = f"<IsTruncated>{'true' if len(keys) > KEYS_PER_PAGE else 'false'}</IsTruncated>"
    return 200, f"<ListBucketResult>{truncated}{page}</ListBucketResult>".encode()


# ---- HTTP ----


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def setup(self):
        super().setup()
        self.era = options.drop and options.drop.read_text()

    def answer(self, body):
        url = urllib.parse.urlsplit(self.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        if not is_signed(self.command, url.path, query, self.headers):
            return error(403, "SignatureDoesNotMatch")
        if self.command != "GET" and "Credential=reader/" in self.headers["Authorization"]:
            return error(403, "AccessDenied")
        name, _, key = urllib.parse.unquote(url.path[1:]).partition("/")
        bucket, prefix = options.directory / name, query.get("prefix", "")
        if ".." in f"{name}/{key}/{prefix}".split("/") or key[:1] == "/" or prefix[:1] == "/":
            return error(400, "InvalidURI")
        if not name or not bucket.is_dir():
            return error(404, "NoSuchBucket")
        if self.command == "GET" and not key:
            return list_objects(bucket, prefix, query.get("marker", ""))
        if self.command == "GET":
            return take_fault("downloads") or get_object(bucket / key, self.headers["Range"])
        if self.command == "DELETE":
            return delete_object(bucket / key)
        if base64.b64decode(self.headers["Content-MD5"]) != hashlib.md5(body).digest():
            return error(400, "BadDigest")
        return take_fault("uploads", "data" if body else None) or put_object(bucket / key, body)

    def serve(self):
        if options.drop and options.drop.read_text() != self.era:
            self.rfile.read()  # Returns when the client gives up.
            self.close_connection = True
            return
        status, body = self.answer(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        with lock:
            print(self.command, self.path, status, flush=True)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = serve


class Server(http.server.ThreadingHTTPServer):
    request_queue_size = 128
    tls = None

    def server_bind(self):
        """Skips the reverse DNS lookup of the base class, which can take seconds."""
        socketserver.TCPServer.server_bind(self)

    def finish_request(self, request, client_address):
        """Runs in the thread of the connection, so a slow TLS handshake delays no other client."""
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            if not self.tls:
                Handler(request, client_address, self)
            elif request.recv(1, socket.MSG_PEEK) == b"\x16":  # The start of a handshake.
                with self.tls.wrap_socket(request, server_side=True) as connection:
                    Handler(connection, client_address, self)
            else:
                # Closing a socket with unread data would reset the connection instead of ending it.
                request.recv(1 << 16)


options = parse_arguments()
server = Server((options.address, options.port), Handler)
if options.cert:
    server.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.tls.load_cert_chain(options.cert, options.key)
server.serve_forever()
