"""Cookie sign-in and the rules against CSRF in Chromium, through nginx to `app dev`. A route action sets the cookie, with SameSite=None so
that only the gateway protects it."""
import json
import pathlib
import shutil
import subprocess
import tempfile

from lib import cluster as c
from lib import clients, http, local, maroonctl, nginx, scenario, typescript
from lib.process import Process, wait_until

HERE = pathlib.Path(__file__).resolve().parent
PASSWORDS = {"ann": "password-of-ann", "bob": "password-of-bob"}
AUTH = "[issuer user]\nurl = site\naudience = site\njwks-file = build/jwks.json\ncookie = __Host-session\nscheme = Token\n"
PROTO = """syntax = "proto3";
package site.v1;
import "google/api/annotations.proto";
import "maroon/options.proto";
option (maroon.semantics) = 2;
message Credentials { string name = 1; string password = 2; string note = 3; }
message Session { string cookie = 1 [(maroon.header) = "Set-Cookie"]; }
message Cookies { string theme = 1 [(maroon.header) = "Cookie:theme"]; string session = 2 [(maroon.header) = "Cookie:__Host-session"]; }
message Basic { string authorization = 1 [(maroon.header) = "Authorization"]; }
message Status { uint32 status = 1 [(maroon.header) = ":status"]; }
message Me { string id = 1; uint32 visits = 2; string theme = 3; string session = 4; }
message User { option (maroon.table) = {key: "id"}; string id = 1; uint32 visits = 2; }
service Sessions {
  option (maroon.actions) = true;
  rpc Login(Credentials) returns (Session) { option (maroon.allow) = "anyone"; option (google.api.http) = {post: "/login" body: "*"}; }
  rpc Logout(Cookies) returns (Session) { option (maroon.allow) = "anyone"; READ option (google.api.http) = {get: "/logout"}; }
  rpc Check(Cookies) returns (Status) { option (maroon.allow) = "anyone"; READ option (google.api.http) = {get: "/session"}; }
  rpc Grant(Basic) returns (Me) { option (maroon.allow) = "anyone"; option (google.api.http) = {post: "/grant"}; }
}
service Site {
  rpc GetMe(Cookies) returns (Me) { option (maroon.allow) = "anyone"; READ option (google.api.http) = {get: "/me"}; }
  rpc Visit(Cookies) returns (Me) { option (maroon.allow) = "authenticated"; option (google.api.http) = {post: "/visits"}; }
}
""".replace("READ", "option idempotency_level = NO_SIDE_EFFECTS;")
METHODS = """import { caller, type Cookies, type Me, users } from "../gen";

export function getMe(cookies: Cookies): Me {
  return { id: caller().id, visits: users.get(caller().id)?.visits ?? 0, ...cookies };
}

export function visit(cookies: Cookies): Me {
  const user = users.getOrDefault(caller().id);
  users.save({ ...user, visits: user.visits + 1 });
  return getMe(cookies);
}
"""
ACTIONS = """import { importJWK, SignJWT } from "jose";
import { type Basic, Code, type Cookies, type Credentials, Failure } from "../gen/actions";

const ATTRIBUTES = "Secure; HttpOnly; SameSite=None; Path=/";

export async function login({ name, password }: Credentials) {
  if (password !== `password-of-${name}`) throw new Failure(Code.Unauthenticated, "wrong password");
  const jwk = JSON.parse(process.env.SIGNING_KEY!);
  const token = await new SignJWT({ iss: "site", aud: "site", sub: name })
    .setProtectedHeader({ alg: "ES256", kid: jwk.kid }).setExpirationTime("1h").sign(await importJWK(jwk));
  return { cookie: `__Host-session=${token}; ${ATTRIBUTES}` };
}

export const logout = async () => ({ cookie: `__Host-session=; Max-Age=0; ${ATTRIBUTES}` });
export const check = async ({ session }: Cookies) => ({ status: session ? 204 : 200 });
export const grant = async ({ authorization }: Basic) => ({ id: authorization });
"""


def check_without_browser(address):
    def post(path, headers, message=None):
        return http.request(address, path, "POST", message and json.dumps(message), {"Content-Type": "application/json", **headers}, 120)
    cookie = post("/login", {}, {"name": "bob", "password": PASSWORDS["bob"]}).expect(200).headers["set-cookie"].split(";")[0]
    token = cookie.split("=")[1]
    for headers in ({"Cookie": cookie}, {"Cookie": cookie, "Authorization": f"Token {token}"}, {"Cookie": "a=1", "cookie": cookie,
                                                                                                "Authorization": "Token dev:bob"}):
        assert post("/visits", headers).expect(200).json()["session"] == ""
    assert post("/grant", {"Authorization": "Basic YTpi"}).expect(200).json()["id"] == "Basic YTpi"
    post("/grant", {"Authorization": "Bearer bad"}).expect(401)
    post("/login", {"Authorization": "Basic YTpi"}, {"name": "bob", "password": PASSWORDS["bob"]}).expect(401)
    return token


def run(cluster, scripts):
    typescript.prepare(c.absolute(c.BUILD), cluster.workdir)
    maroonctl.run("app", "new", "site", "--lang", "ts", cwd=cluster.workdir)
    folder, port = cluster.workdir / "site", local.free_port()
    shutil.rmtree(folder / "test")
    for name, text in {"site.proto": PROTO, "auth.conf": AUTH, "src/index.ts": METHODS, "src/actions.ts": ACTIONS}.items():
        (folder / name).write_text(text)
    address, tls_port = f"127.0.0.1:{port}", port + 5
    dev = Process("dev", [c.absolute(c.CTL), "app", "dev", folder], cluster.workdir, environment={
        "PORT": str(port), "GATEWAY_PORT": str(port), "READER_PORT": "0", "MAROON_COMPILERS": "tcc", "TMPDIR": str(cluster.workdir),
        "MAROON_DURABILITY": "disk",
        "MAROON_HTTP_TRUSTED_PROXIES": "127.0.0.1", "MAROON_HTTP_ALLOWED_ORIGINS": f"https://www.shop.test:{tls_port}"})
    cluster.others.append(dev.start())
    wait_until(lambda: http.request(address, "/session").status == 200, 600, "the worker serves", alive=[dev])
    nginx.start(cluster, tls_port, address, "location = /page { default_type text/html; return 200 '<!doctype html><body>'; }")
    settings = {"executablePath": shutil.which("chromium"), "port": tls_port, "passwords": PASSWORDS}
    subprocess.run(["node", scripts / "cookie_sign_in.mjs", json.dumps(settings)], check=True)

    signature = check_without_browser(address).split(".")[2]
    stored = {path: path.read_bytes() for path in cluster.workdir.rglob("*")
              if path.is_file() and not path.is_relative_to(folder / "src") and path.suffix not in (".mjs", ".map")}
    assert any(b"dark" in data for path, data in stored.items() if "journal" in path.parts), "the journal has other cookies"
    assert not [path for path, data in stored.items() for secret in (signature, *PASSWORDS.values()) if secret.encode() in data]


if __name__ == "__main__":
    if not shutil.which("chromium"):
        scenario.skip("needs chromium (deploy/install-deps.sh browser)")
    nginx.require()
    typescript.download(c.absolute(c.BUILD))
    packages = clients.install("console-npm", HERE)
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as parent:
        shutil.copy(HERE / "cookie_sign_in.mjs", parent)
        (pathlib.Path(parent) / "node_modules").symlink_to(packages)
        scenario.application(lambda cluster: run(cluster, pathlib.Path(parent)), root=False)
