# A shop as its owner writes it: no limit, no reservation, no priority.
name: shop
services:
  db:
    image: warren.io/notes:1
    restart: always
    user: postgres
    command: [sh, -c, "echo secret >/tmp/password && exec database /var/lib/postgresql /tmp/password"]
    stop_signal: SIGINT
    volumes: ["data:/var/lib/postgresql"]
  till:
    image: warren.io/notes:1
    restart: always
    depends_on: [db]
    command: [python3, -u, /till.py]
    configs: [{source: till, target: /till.py}]
  web:
    image: warren.io/notes:1
    restart: always
    depends_on: [till]
    command: [nginx, -c, /nginx.conf, -g, daemon off;]
    configs: [{source: web, target: /nginx.conf}]
    ports: ["8070:8080"]
volumes:
  data: {}
configs:
  web:
    content: |
      user www-data;
      pid /tmp/nginx.pid;
      error_log stderr;
      events {}
      http {
        access_log off;
        server {
          listen 8080;
          location / { proxy_pass http://till:8080; }
        }
      }
  till:
    content: |
      import http.server, psycopg2, time

      catalog = b"x" * (350 << 20)  # makes this the largest process, which the kernel would kill first
      alerts, db = [], None

      def ask(query, again=False):
          global db
          if db is None or db.closed or again:
              db = psycopg2.connect(host="db", user="postgres", password="secret")
              db.autocommit = True
              db.cursor().execute("create table if not exists sales (id int primary key)")
          c = db.cursor()
          c.execute(query)
          return c

      class Till(http.server.BaseHTTPRequestHandler):
          def do_PUT(self):
              sale = int(self.path[1:])
              ask("insert into sales values (%d) on conflict do nothing" % sale, again=sale % 10 == 0)
              self.answer("sold")

          def do_POST(self):
              alerts.append("%d " % time.time() + self.rfile.read(int(self.headers["Content-Length"])).decode())
              self.answer("noted")

          def do_GET(self):
              if self.path == "/alerts":
                  self.answer("\n".join(alerts))
              else:
                  self.answer(str(ask("select count(*) from sales where id < %d" % int(self.path[1:])).fetchone()[0]))

          def answer(self, text):
              self.send_response(200)
              self.end_headers()
              self.wfile.write(text.encode())

          def log_message(self, *_):
              pass

      http.server.HTTPServer(("", 8080), Till).serve_forever()
