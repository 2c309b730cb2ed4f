"""Makes the table of the sinks, and tells ../batches.go how far they are. The first line of output is its address."""

import json
from http.server import BaseHTTPRequestHandler, HTTPServer

import psycopg

QUERIES = {
    # The sequence counts without a scan of the table, which would take the processors from the sink.
    "/written": "SELECT last_value * is_called::int FROM orders_n_seq",
    "/committed": "SELECT count(*) FROM orders",
    "/distinct": "SELECT count(DISTINCT seq) FROM orders WHERE customer LIKE 'id-%' AND cents > 0",
}


class Counts(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        [(count,)] = db.execute(QUERIES[self.path])
        self.send_response_only(200)
        self.end_headers()
        self.wfile.write(json.dumps(count).encode())


with psycopg.connect(autocommit=True) as db, HTTPServer(("127.0.0.1", 0), Counts) as server:
    db.execute("CREATE TABLE orders (seq bigint, customer text, cents bigint, n bigserial)")
    print(f"127.0.0.1:{server.server_port}", flush=True)
    server.serve_forever()
