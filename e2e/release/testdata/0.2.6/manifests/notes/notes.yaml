# A notebook on the web: nginx in front of a small program, and PostgreSQL with its data on a volume. The database password is not in
# any manifest. The services that need it wait until you create the Secret:
#   head -c 24 /dev/urandom | base64 -w0 | warrenctl create secret notes-db --from-file password=-
# All three services use one image. Build it from Debian's packages with hack/notes-image, then import it:
#   warrenctl image import .build/notes.tar
apiVersion: warren.io/v1
kind: Volume
metadata: {name: notes-db}
spec:
  size: 1Gi
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: notes-db, labels: {app: notes}}
spec:
  image: warren.io/notes:1
  user: postgres
  command: [database, /var/lib/postgresql, /run/secrets/notes-db/password]
  mounts:
    - {path: /var/lib/postgresql, volume: notes-db}
    - {secret: notes-db}
  shmSize: 256Mi # shared by parallel queries
  ports: [{port: 5432}]
  readiness: {tcp: {port: 5432}}
  stopSignal: SIGINT # ends sessions and writes everything to disk; SIGTERM would wait for the clients
  stopGracePeriod: 1m
---
apiVersion: warren.io/v1
kind: Config
metadata: {name: notes}
spec:
  data:
    notes.py: |
      import html, http.server, os, urllib.parse
      import psycopg2

      def database():
          return psycopg2.connect(host="notes-db", user="postgres", password=open("/run/secrets/notes-db/password").read().strip())

      class Notes(http.server.BaseHTTPRequestHandler):
          def do_GET(self):
              with database() as db, db.cursor() as c:
                  c.execute("select id, text from notes order by id desc limit 100")
                  notes = "".join(f"<li value={id}>{html.escape(text)}" for id, text in c)
              self.answer(200, f"<title>Notes</title><form method=post><input name=text autofocus><button>Keep</button></form><ol>{notes}</ol>")

          def do_POST(self):
              form = urllib.parse.parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
              with database() as db, db.cursor() as c:
                  c.execute("insert into notes (text) values (%s)", (form["text"][0],))
              self.answer(303, "Kept")

          def answer(self, code, page):
              self.send_response(code)
              self.send_header("Location", "/")
              self.send_header("Content-Type", "text/html; charset=utf-8")
              self.end_headers()
              self.wfile.write(page.encode())

      with database() as db, db.cursor() as c:
          c.execute("select pg_advisory_xact_lock(1)")
          c.execute("create table if not exists notes (id serial primary key, text text not null)")
      http.server.ThreadingHTTPServer(("", 8080), Notes).serve_forever()
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: notes, labels: {app: notes}}
spec:
  image: warren.io/notes:1
  user: nobody
  command: [python3, -u, /app/notes.py]
  replicas: 2
  mounts:
    - {path: /app, config: notes}
    - {secret: notes-db}
  ports: [{port: 8080}]
  readiness: {http: {path: /, port: 8080}}
---
apiVersion: warren.io/v1
kind: Config
metadata: {name: notes-web}
spec:
  data:
    nginx.conf: |
      pid /tmp/nginx.pid;
      error_log stderr;
      events {}
      http {
        access_log /dev/stdout;
        client_body_temp_path /tmp/body;
        proxy_temp_path /tmp/proxy;
        fastcgi_temp_path /tmp/fastcgi;
        uwsgi_temp_path /tmp/uwsgi;
        scgi_temp_path /tmp/scgi;
        server {
          listen 8080;
          location / { proxy_pass http://notes:8080; }
        }
      }
---
apiVersion: warren.io/v1
kind: Service
metadata: {name: notes-web, labels: {app: notes}}
spec:
  image: warren.io/notes:1
  user: www-data
  command: [nginx, -c, /etc/notes/nginx.conf, -g, daemon off;]
  mounts:
    - {path: /etc/notes, config: notes-web, onChange: Signal} # nginx reloads its configuration on SIGHUP
  ports: [{port: 80, targetPort: 8080, publish: Cluster, hostPort: 8070}]
  readiness: {tcp: {port: 8080}}
