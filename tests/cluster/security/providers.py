"""The recipes of docs/how-to/identity-providers.md, with tokens shaped like each provider's. Only the host from which the gateway fetches
is changed, to a mock that serves the documented paths. All issuers share one key, so the claims alone must tell them apart."""
import base64
import contextlib
import hashlib
import json
import re
import tempfile
import time

from lib import clients, http, local, mock
from lib.cases import SharedCluster
from lib.issuer import Signer
from lib.process import wait_until
from lib.solo import Solo

TENANT, OTHER_TENANT = "aaaabbbb-0000-cccc-1111-dddd2222eeee", "bbbbcccc-1111-dddd-2222-eeee3333ffff"
ENTRA = "https://login.microsoftonline.com/{}/v2.0"
AUTH0, KEYCLOAK, FIREBASE = "/acme.eu.auth0.com/", "/id.shop.example/realms/acme", "/securetoken.google.com/shop-1234"
COGNITO = "/cognito-idp.eu-west-1.amazonaws.com/eu-west-1_AbCdEfGhI"
KEY_PATHS = ("/keys", "/clerk.shop.example/.well-known/jwks.json", "/login.microsoftonline.com/common/discovery/v2.0/keys",
             "/abcdefgh.supabase.co/auth/v1/.well-known/jwks.json")
MORE = """
[issuer saas]
url = https://saas.example/{tid}
jwks-url = BASE/keys
tenants = *
audience = shop
scheme = Token
roles-claim = project:roles
roles-format = keys
roles = staff
require = amr=mfa, level=2
[key billing]
sha256 = """ + hashlib.sha256(b"key-of-billing").hexdigest()

PROTO = """
message Ask {}
message Seen { string id = 1 [(maroon.max_bytes) = 63]; bool staff = 2; string org = 3 [(maroon.max_bytes) = 63]; }
service Club { rpc Who(Ask) returns (Seen) { option idempotency_level = NO_SIDE_EFFECTS; } rpc Join(Ask) returns (Seen); }
"""
SOURCE = """
enum mrn_code club_who(const struct club_ask *request, struct club_seen *seen) {
    (void)request;
    mrn_copy(seen->id, mrn_caller());
    mrn_copy(seen->org, *mrn_caller_claim("tid") ? mrn_caller_claim("tid") : mrn_caller_claim("o.id"));
    seen->staff = mrn_caller_has("staff");
    return MRN_CODE_OK;
}
enum mrn_code club_join(const struct club_ask *request, struct club_seen *seen) {
    club_who(request, seen);
    mrn_copy(seen->org, mrn_caller_claim("o.rol"));
    return MRN_CODE_OK;
}
"""


class Providers(SharedCluster):
    @classmethod
    def start(cls, sign):
        cls.sign = sign
        rsa = sign("key", name="rsa", bits=2048)
        keys = [rsa, sign("key", name="ec", curve="P-256"), {**rsa, "kid": "any-tenant", "issuer": ENTRA.format("{tenantid}")},
                {**rsa, "kid": "other-tenant", "issuer": ENTRA.format(OTHER_TENANT)}]
        documents = {path.rstrip("/") + "/.well-known/openid-configuration": path for path in (AUTH0, COGNITO, FIREBASE, KEYCLOAK)}

        def respond(request):
            if request.path in documents:
                request.reply(200, {"issuer": cls.base + documents[request.path], "jwks_uri": cls.base + "/keys"})
            else:
                request.reply(200 if request.path in KEY_PATHS else 404, {"keys": keys})
        cls.base = mock.Server(respond).url
        recipes = re.findall(r"```ini\n(.*?)```", (clients.ROOT / "docs/how-to/identity-providers.md").read_text(), re.S)
        assert len(recipes) == 7
        text = ""
        for recipe in recipes:
            key = "\njwks-url = " if "jwks-url" in recipe else "\nurl = "
            text += recipe.replace(f"{key}https://", f"{key}{cls.base}/")
        file = cls.cluster.workdir / "auth.conf"
        file.write_text(text + MORE.replace("BASE", cls.base))
        cls.solo = Solo(cls.cluster, local.free_port(), gateway_flags=("--auth-file", file))
        cls.solo.write("club", PROTO, SOURCE)
        cls.solo.deploy("club")
        wait_until(lambda: cls.call({"Authorization": "Bearer key-of-billing"}).status == 200, 120, "the application is served")

    @classmethod
    def call(cls, headers):
        return http.call(cls.solo.address, "club.v1.Club", "Who", {}, headers=headers)

    def token(self, claims, kid="rsa"):
        now = int(time.time())
        claims = {name: value for name, value in {"iat": now, "exp": now + 600, **claims}.items() if value is not None}
        return self.sign("token", key="ec" if kid == "ec" else "rsa", payload=json.dumps(claims),
                         header={"typ": "JWT", "alg": "ES256" if kid == "ec" else "RS256", "kid": kid})

    def ask(self, claims, kid="rsa"):
        return self.call({"Authorization": f"Bearer {self.token(claims, kid)}"})

    def check(self, claims, seen, *refusals, kid="rsa"):
        """Each refusal has the claims that differ, and a part of the error."""
        self.assertEqual(self.ask(claims, kid).expect(200).json(), {"staff": False, "org": "", **seen})
        for change, text in refusals:
            self.assertIn(text, self.ask({**claims, **change}, kid).expect(401).json()["message"])

    def test_auth0(self):
        claims = {"iss": self.base + AUTH0, "sub": "auth0|123456", "azp": "web", "scope": "openid profile", "permissions": ["staff"],
                  "aud": ["https://api.shop.example", "https://acme.eu.auth0.com/userinfo"]}
        self.check(claims, {"id": "auth0:auth0|123456", "staff": True}, ({"aud": ["https://other.example", claims["aud"][1]]}, "`aud`"),
                   ({"aud": "web"}, "`aud`"), ({"iss": self.base + "/other.eu.auth0.com/"}, "`iss`"))

    def test_cognito(self):
        claims = {"iss": self.base + COGNITO, "sub": "8d1f", "cognito:groups": ["staff"], "token_use": "access", "username": "ann",
                  "scope": "aws.cognito.signin.user.admin", "client_id": "1example23456789"}
        self.check(claims, {"id": "cognito:8d1f", "staff": True}, ({"client_id": "other"}, "`client_id`"), ({"client_id": None}, "`aud`"),
                   ({"aud": "https://other.example"}, "`aud`"), ({"iss": self.base + COGNITO + "x"}, "`iss`"),
                   ({"client_id": None, "aud": "1example23456789", "token_use": "id"}, "token_use=access"))

    def test_clerk(self):
        claims = {"iss": "https://clerk.shop.example", "sub": "user_123", "azp": "https://shop.example", "sid": "sess_123", "v": 2,
                  "fva": [7, -1], "o": {"id": "org_123", "slg": "acme", "rol": "staff"}}
        self.check(claims, {"id": "clerk:org_123:user_123", "org": "org_123"}, ({"azp": "https://blog.shop.example"}, "`azp`"),
                   ({"azp": None, "aud": "https://shop.example"}, "`azp`"), ({"iss": "https://clerk.other.example"}, "`iss`"),
                   ({"sts": "pending"}, "sts!=pending"))
        cookies = f"__client_uat=1; __session={self.token({**claims, 'sts': 'active'})}; __session_x1=other"
        self.assertEqual(self.call({"Cookie": cookies}).expect(200).json()["id"], "clerk:org_123:user_123")

    def test_each_tenant_of_a_user_has_its_own_keys(self):
        user = {"iss": "https://clerk.shop.example", "sub": "ann", "azp": "https://shop.example"}

        def join(org):
            headers = {"Authorization": f"Bearer {self.token({**user, 'o': org})}", "Idempotency-Key": "join"}
            return http.call(self.solo.address, "club.v1.Club", "Join", {}, headers=headers).expect(200).json()
        for tenant in "a", 7:
            first = join({"id": tenant, "rol": "staff"})
            self.assertEqual((first["id"], first["org"]), (f"clerk:{tenant}:ann", "staff"))
            self.assertEqual(join({"id": str(tenant), "rol": "admin"}), first)
        self.check(user, {"id": "clerk::ann"}, *(({"o": {"id": wrong}}, "without a colon") for wrong in ("a:b", ["a"], True)))

    def test_entra(self):
        claims = {"iss": ENTRA.format(TENANT), "tid": TENANT, "sub": "H" * 43, "aud": "00001111-aaaa-2222-bbbb-3333cccc4444", "ver": "2.0",
                  "azp": "web", "scp": "access_as_user", "roles": ["staff"], "groups": [TENANT] * 200}
        digest = base64.urlsafe_b64encode(hashlib.sha256(f"{TENANT}:{claims['sub']}".encode()).digest()).decode().rstrip("=")
        self.check(claims, {"id": f"entra:#{digest}", "staff": True, "org": TENANT}, ({"aud": "other"}, "`aud`"),
                   ({"iss": ENTRA.format(OTHER_TENANT), "tid": OTHER_TENANT}, "`tenants`"), ({"iss": ENTRA.format(OTHER_TENANT)}, "`iss`"),
                   ({"tid": OTHER_TENANT}, "`iss`"), ({"tid": None}, "`iss`"), ({"iss": ENTRA.format("{tid}")}, "`iss`"), kid="any-tenant")
        self.assertIn("not for the tenant", self.ask(claims, "other-tenant").expect(401).json()["message"])

    def test_firebase(self):
        claims = {"iss": self.base + FIREBASE, "aud": "shop-1234", "sub": "Xk893", "user_id": "Xk893", "staff": True,
                  "firebase": {"identities": {"email": ["ann@shop.example"]}, "sign_in_provider": "password"}}
        self.check(claims, {"id": "firebase:Xk893", "staff": True}, ({"aud": "other"}, "`aud`"),
                   ({"iss": self.base + "/securetoken.google.com/other", "aud": "other"}, "`iss`"),
                   ({"firebase": {"identities": {}, "sign_in_provider": "anonymous"}}, "!=anonymous"))
        for flag in (False, "true", 1, None):
            self.check({**claims, "staff": flag}, {"id": "firebase:Xk893"})

    def test_keycloak(self):
        claims = {"iss": self.base + KEYCLOAK, "aud": ["shop-api", "account"], "sub": "8d1f", "typ": "Bearer", "azp": "web",
                  "realm_access": {"roles": ["offline_access", "staff"]}, "resource_access": {"account": {"roles": ["view-profile"]}}}
        self.check(claims, {"id": "keycloak:8d1f", "staff": True}, ({"aud": "account", "azp": "other"}, "`aud`"),
                   ({"aud": None, "azp": "shop-api"}, "`aud`"), ({"iss": self.base + "/id.shop.example/realms/other"}, "`iss`"))

    def test_supabase(self):
        claims = {"iss": "https://abcdefgh.supabase.co/auth/v1", "aud": "authenticated", "sub": "8d1f", "role": "authenticated",
                  "aal": "aal1", "is_anonymous": False, "app_metadata": {"provider": "email", "roles": ["staff"]}}
        self.check(claims, {"id": "supabase:8d1f", "staff": True}, ({"iss": "https://other.supabase.co/auth/v1"}, "`iss`"),
                   ({"is_anonymous": True}, "is_anonymous=false"), ({"is_anonymous": None}, "is_anonymous=false"), kid="ec")
        self.check({**claims, "app_metadata": {}, "user_metadata": {"roles": ["staff"]}}, {"id": "supabase:8d1f"}, kid="ec")

    def saas(self, tenant="a", **more):
        return {"iss": f"https://saas.example/{tenant}", "tid": tenant, "aud": "shop", "sub": "ann", "amr": ["pwd", "mfa"], "level": 2,
                **more}

    def test_any_tenant_and_roles_as_keys(self):
        self.check({**self.saas(), "project:roles": {"staff": {"7": "acme.example"}}}, {"id": "saas:a:ann", "staff": True},
                   (self.saas("a:b"), "`iss`"), ({"amr": ["pwd"]}, "amr=mfa"), ({"level": 20}, "level=2"))
        self.check({**self.saas("b"), "project:roles": {"guest": {}, "staff": False}}, {"id": "saas:b:ann"})

    def test_schemes(self):
        for token in (self.token(self.saas()), "key-of-billing"):
            for scheme, status in (("Token", 200), ("token", 200), ("Bearer", 200), ("Toke", 401), ("Tokens", 401), ("Basic", 401)):
                self.call({"Authorization": f"{scheme} {token}"}).expect(status)
        self.call({"Authorization": "Token"}).expect(401)

    def test_long_tokens(self):
        fitting = (16384 - len(self.token(self.saas(pad="")))) * 3 // 4 - 1
        token = self.token(self.saas(pad="x" * fitting))
        assert 16380 <= len(token) <= 16384
        self.call({"Authorization": f"Bearer {token}", "X-Other": "x" * 7000}).expect(200)
        self.assertIn("the limit is 16384", self.ask(self.saas(pad="x" * (fitting + 6))).expect(401).json()["message"])


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(Signer(folder)) as signer:  # the scenario has no network for npm
        Providers.main(signer, root=False)
