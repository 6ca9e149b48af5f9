"""The example `conduit` on three nodes with default settings: statuses and error bodies, and every list with 100,000 articles.

    conduit.py [--collection FILE]

With the public collection of gothinkster/realworld, `newman` from PATH runs that first."""
import argparse
import json
import re
import subprocess

from lib import cluster as c
from lib import http, maroonctl, payout, scenario, typescript
from lib.process import Process, wait_until

parser = argparse.ArgumentParser()
parser.add_argument("--collection")
arguments = parser.parse_args()

ARTICLES, AUTHORS, FIRST_ID = 100_000, 100, 1000
PASSWORD = "conduit-password-4711"


class Site:
    def __init__(self, cluster):
        self.cluster, work = cluster, cluster.workdir
        typescript.prepare(c.absolute(c.BUILD), work)
        maroonctl.run("app", "example", "conduit", "--lang", "ts", cwd=work)
        folder = work / "conduit"
        signing_key = maroonctl.output("key", "signing", "jwks.json", cwd=work).strip().split("=", 1)[1]
        key = json.loads(maroonctl.output("key", "new", "worker", "--json"))
        (work / "key").write_text(key["key"])
        (work / "auth.conf").write_text((folder / "auth.conf").read_text().replace("build/", f"{work}/") +
                                        f"[key worker]\nsha256 = {key['sha256']}\nroles = worker, operator\n")
        cluster.start_network()
        worker_address = f"{cluster.network.hosts['client']}:7000"
        (work / "outside.conf").write_text(
            f"[conduit.v1.Sessions]\nurl = http://{worker_address}\nheader = Authorization: Bearer {payout.SECRET}\n")
        cluster.start_rest(gateway_keys={"auth-file": work / "auth.conf", "outside-file": work / "outside.conf", "http-import": "on"})
        self.address = cluster.gateway_addresses[0]
        cluster.ctl("app", "deploy", folder, "--yes")
        worker = Process("worker", ["node", "dist/worker.mjs"], folder, environment={
            "MAROON_WORKER_LISTEN": worker_address, "MAROON_WORKER_SECRET": payout.SECRET, "SIGNING_KEY": signing_key,
            "MAROON_WORKER_GATEWAY_URL": f"http://{self.address}", "MAROON_WORKER_API_KEY": key["key"]})
        cluster.others.append(worker.start())
        wait_until(lambda: "serves version" in worker.tail() and self.send("GET", "/tags").status == 200, 120, "it serves", alive=[worker])

    def send(self, verb, path, body=None, token=None):
        headers = {"Content-Type": "application/json", **({"Authorization": f"Token {token}"} if token else {})}
        return http.request(self.address, "/api" + path, verb, None if body is None else json.dumps(body), headers, timeout=120)

    def register(self, name):
        body = {"user": {"username": name, "email": f"{name}@example.com", "password": PASSWORD, "unknown": 1}}
        return self.send("POST", "/users", body).expect(201).json()["user"]

    def load(self, table, rows):
        path = self.cluster.workdir / f"{table}.jsonl"
        path.write_text("".join(json.dumps(row) + "\n" for row in rows))
        self.cluster.ctl("import", f"conduit.{table}", path, "--gateway", self.address, "--token-file", self.cluster.workdir / "key")


def run_collection(site):
    variables = {"APIURL": f"http://{site.address}/api", "USERNAME": "newman", "EMAIL": "newman@example.com", "PASSWORD": PASSWORD}
    flags = [f"--global-var={name}={value}" for name, value in variables.items()]
    subprocess.run(["newman", "run", arguments.collection, *flags], check=True)


def check_responses(site, ada, bob):
    def errors(status, *request, **options):
        return site.send(*request, **options).expect(status).json()["errors"]

    assert ada == {"username": "ada", "email": "ada@example.com", "bio": None, "image": None, "token": ada["token"]}
    assert errors(422, "POST", "/users", {"user": {**ada, "password": PASSWORD}}) == {"email": ["has already been taken"]}
    assert errors(401, "POST", "/users/login", {"user": {**ada, "password": "wrong"}}) == {"body": ["wrong email or password"]}
    assert list(errors(401, "GET", "/user")) == list(errors(401, "GET", "/articles/feed")) == ["body"]
    assert errors(404, "GET", "/profiles/nobody") == {"body": ["profile not found"]}
    assert list(errors(422, "GET", "/articles?limit=many")) == ["body"]
    assert errors(422, "POST", "/articles", {"article": {"title": "a"}}, ada["token"]) == {"description": ["can't be blank"]}

    fields = {"title": "Hello", "description": "A greeting", "body": "Hello, world"}
    article = site.send("POST", "/articles", {"article": fields}, ada["token"]).expect(201).json()["article"]
    assert re.fullmatch(r"[-\d]+T[:\d]+\.\d{3}Z", article["createdAt"]), article
    assert article == {**fields, "slug": article["slug"], "tagList": [], "favorited": False, "favoritesCount": 0,
                       "createdAt": article["createdAt"], "updatedAt": article["createdAt"],
                       "author": {"username": "ada", "bio": None, "image": None, "following": False}}
    path = f"/articles/{article['slug']}"
    assert errors(403, "DELETE", path, token=bob["token"]) == {"body": ["only the author may do this"]}
    assert site.send("DELETE", path, token=ada["token"]).expect(204).body == b""
    assert site.send("GET", "/articles").expect(200).json() == {"articles": [], "articlesCount": 0}


def check_long_lists(site, token):
    """Author 0 has written half of the articles. A tenth has the tag, and the fan likes a seventh."""
    ids = range(FIRST_ID, FIRST_ID + ARTICLES)
    author = {id: f"author{id % AUTHORS if id % 2 else 0}" for id in ids}
    names, time = sorted(set(author.values())), "2026-01-01T00:00:00Z"
    site.load("Account", ({"id": name, "username": name, "email": f"{name}@example.com"} for name in [*names, "fan"]))
    site.load("Post", ({"id": id, "slug": f"a-{id}", "author": author[id], "title": str(id), "description": "About " * 10,
                        "body": "Text " * 100, "tagList": ["common"] * (id % 10 == 0), "createdAt": time, "updatedAt": time} for id in ids))
    site.load("Listing", ({"filter": f"FILTER_{kind}", "value": value, "post": id} for id in ids for kind, value, listed in
                          (("AUTHOR", author[id], True), ("TAG", "common", id % 10 == 0), ("FAVORITED", "fan", id % 7 == 0)) if listed))
    for name in names:
        site.send("POST", f"/profiles/{name}/follow", token=token).expect(200)

    for query, divisor in {"?": 1, "/feed?": 1, "?tag=common&": 10, "?author=author0&": 2, "?favorited=fan&": 7,
                           "?tag=common&author=author0&": 10, "?author=author0&favorited=fan&": 14,
                           "?tag=common&author=author0&favorited=fan&": 70}.items():
        expected = [id for id in reversed(ids) if id % divisor == 0]
        for offset in (0, len(expected) - 50):
            page = site.send("GET", f"/articles{query}limit=100&offset={offset}", token=token).expect(200).json()
            assert page["articlesCount"] == len(expected), (query, page["articlesCount"])
            assert [int(article["title"]) for article in page["articles"]] == expected[offset:offset + 100], (query, offset)


def check_secrets(cluster, secrets):
    """Returns the number of files that have ada's email."""
    journals = 0
    for path in cluster.workdir.rglob("*"):
        if path.is_file() and path.suffix != ".jsonl" and (cluster.workdir / "conduit") not in path.parents:
            data = path.read_bytes()
            journals += b"ada@example.com" in data
            assert not any(secret.encode() in data for secret in secrets), path
    return journals


def conduit(cluster):
    site = Site(cluster)
    if arguments.collection:
        run_collection(site)
    ada, bob = site.register("ada"), site.register("bob")
    check_responses(site, ada, bob)
    wait_until(lambda: check_secrets(cluster, [PASSWORD, ada["token"], bob["token"]]) >= 3, 120, "each node's journal has the email", 1)
    check_long_lists(site, ada["token"])


if __name__ == "__main__":
    typescript.download(c.absolute(c.BUILD))
    scenario.application(conduit)
